package import Foundation

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Resource use of processes, as reported by the system. Functions return `nil` if the system does not provide a value.
package enum ProcessFigures {
    /// Returns the CPU time of this process in seconds.
    package static func ownProcessorTime() -> Double { Self.time(CLOCK_PROCESS_CPUTIME_ID) }

    /// Returns the CPU time of a process in seconds.
    package static func processorTime(of process: pid_t) -> Double? {
        #if canImport(Darwin)
            return nil
        #else
            var clock = clockid_t()
            guard clock_getcpuclockid(process, &clock) == 0 else { return nil }
            return Self.time(clock)
        #endif
    }

    private static func time(_ clock: clockid_t) -> Double {
        var time = timespec()
        clock_gettime(clock, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// Memory use in bytes: the current and the maximum resident memory, and the anonymous part of the resident memory.
    package struct Memory: Sendable {
        package var resident = 0
        package var highWaterMark = 0
        package var anonymous = 0

        package init(resident: Int = 0, highWaterMark: Int = 0, anonymous: Int = 0) {
            self.resident = resident
            self.highWaterMark = highWaterMark
            self.anonymous = anonymous
        }
    }

    package static func memory(of process: pid_t) -> Memory? {
        guard let text = try? String(contentsOfFile: "/proc/\(process)/status", encoding: .utf8) else { return nil }
        func bytes(_ name: String) -> Int { (Self.number(after: name + ":", in: text) ?? 0) * 1024 }
        return Memory(resident: bytes("VmRSS"), highWaterMark: bytes("VmHWM"), anonymous: bytes("RssAnon"))
    }

    /// Resets the maximum resident memory of a process to its current value.
    ///
    /// - Returns: `true` if the system supports this.
    @discardableResult
    package static func resetHighWaterMark(of process: pid_t) -> Bool {
        guard let file = FileHandle(forWritingAtPath: "/proc/\(process)/clear_refs") else { return false }
        return (try? file.write(contentsOf: Data("5".utf8))) != nil
    }

    private static func number(after name: String, in text: String) -> Int? {
        guard let range = text.range(of: name) else { return nil }
        return Int(text[range.upperBound...].drop { $0 == " " || $0 == "\t" }.prefix { $0.isNumber })
    }
}
