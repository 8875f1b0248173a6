import Foundation

/// The file in which all instances record their acknowledged orders and their errors while leaders fail.
///
/// Each line is one write, so it outlasts a killed process, and those of several processes do not mix.
struct Ledger {
    /// This is `nil` in a measurement, which ends at the first error.
    static let shared: Ledger? = ProcessInfo.processInfo.environment["TPCC_LEDGER"].map { path in
        Ledger(file: FileHandle(fileDescriptor: open(path, O_WRONLY | O_APPEND)))
    }

    let file: FileHandle

    func record(_ line: String) throws {
        try self.file.write(contentsOf: Data((line.split(separator: "\n").joined(separator: " ") + "\n").utf8))
    }
}
