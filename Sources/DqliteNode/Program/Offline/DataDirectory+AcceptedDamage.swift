import DqliteFiles
import DqliteProtocol
import DqliteRaft

/// Records the damaged databases with which a recovered node starts (rule 77). All members block on disk I/O.
extension DataDirectory {
    /// The file has an index, a space, a name, and a zero for each database.
    private var acceptedDamagePath: String { self.path + "/accepted-damage" }

    /// The index of the last finished checkpoint of each such database. An unreadable file accepts nothing.
    var acceptedDamage: [DatabaseKey: LogIndex] {
        var accepted: [DatabaseKey: LogIndex] = [:]
        let bytes: [UInt8] = (try? Files.read(self.acceptedDamagePath, maximumSize: 1 << 30)) ?? []
        for record in bytes.split(separator: 0) {
            let digits: ArraySlice<UInt8> = record.prefix { $0 != UInt8(ascii: " ") }
            let key = DatabaseKey(String(decoding: record.dropFirst(digits.count + 1), as: UTF8.self))
            accepted[key] = UInt64(String(decoding: digits, as: UTF8.self)).map { LogIndex($0) }
        }
        return accepted
    }

    /// Replaces the accepted databases.
    func acceptDamage(of keys: [DatabaseKey], at checkpoints: [DatabaseKey: CheckpointProgress]) throws {
        guard !keys.isEmpty else { return try Files.remove(self.acceptedDamagePath) }
        let records: [String] = keys.map { "\(checkpoints[$0]?.done.rawValue ?? 0) \($0.name)\0" }
        try self.replace(self.acceptedDamagePath, with: Array(records.joined().utf8))
    }
}
