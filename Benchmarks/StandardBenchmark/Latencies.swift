import BenchmarkSupport
import Foundation

/// A histogram whose buckets are 2.5% wide. Benchmarks/StandardClient and Benchmarks/GoDriver use the same buckets.
struct Latencies: CustomStringConvertible {
    private var counts = [Int](repeating: 0, count: 1000)

    var description: String { self.counts.map(String.init).joined(separator: " ") }

    mutating func add(_ latency: Duration) {
        let bucket = Int(40 * log(latency.inSeconds * 1e9 + 1))
        self.counts[min(bucket, self.counts.count - 1)] += 1
    }

    mutating func add(_ other: Latencies) { self.counts = zip(self.counts, other.counts).map(+) }
}
