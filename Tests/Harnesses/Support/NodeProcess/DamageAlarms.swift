import Foundation

/// The signs with which a node says that its files are damaged.
package enum DamageAlarms {
    /// Returns the lines of a node's output that report damage.
    package static func lines(in output: some StringProtocol) -> [String] {
        String(output).split(separator: "\n").filter { line in
            // The level follows the time.
            let level = line.split(separator: " ", maxSplits: 2).dropFirst().first
            return (level == "error" || level == "critical")
                && (line.contains("is damaged") || line.contains("differs from"))
        }.map(String.init)
    }

    /// Whether a node has moved its files aside, and has not caught up yet.
    package static func isReplacingData(in dataDirectory: String) -> Bool {
        FileManager.default.fileExists(atPath: dataDirectory + "/damaged")
    }
}
