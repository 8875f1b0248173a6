package import DqliteProtocol

/// How far some work has come, and how fast.
package struct WorkMeasure: Hashable, Sendable, CustomStringConvertible {
    package var done: Int
    /// The expected amount, or zero if it is not known.
    package var total: Int
    /// The amount per second, or `nil` if it is too early to tell.
    package var rate: Double?

    /// - Parameter gain: The part of `done` that was done in `time`.
    package init(done: Int, total: Int, gain: Int, in time: Duration) {
        self.done = done
        self.total = total
        self.rate = gain > 0 && time >= .milliseconds(500) ? Double(gain) / (time / .seconds(1)) : nil
    }

    package init(_ work: WorkReport) {
        // Any node can send any number.
        let (done, total) = (Int(min(work.done, 1 << 56)), Int(min(work.total, 1 << 56)))
        self.init(done: done, total: total, gain: done, in: .milliseconds(min(work.ageMilliseconds, 1 << 56)))
    }

    /// A text such as "about 10 s left", or `nil` if that is not known.
    package var timeLeft: String? {
        guard let rate = self.rate, self.done < self.total else { return nil }
        let seconds = Int(min(Double(self.total - self.done) / rate, 1e9).rounded(.up))
        let time = seconds < 120 ? "\(seconds) s" : seconds < 7200 ? "\(seconds / 60) min" : "\(seconds / 3600) h"
        return "about \(time) left"
    }

    /// A text for bytes, such as "112 of 297 MiB, about 10 s left".
    package var description: String {
        let (shift, unit) = self.total < 10 << 20 ? (10, "KiB") : (20, "MiB")
        return "\(self.done >> shift) of \(self.total >> shift) \(unit)" + (self.timeLeft.map { ", " + $0 } ?? "")
    }
}
