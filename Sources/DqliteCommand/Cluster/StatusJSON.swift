import DqliteClient

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The output of `dqlite status --format json`. Scripts depend on its keys, so only add new ones.
///
/// IDs are strings, because many programs round numbers above 2^53. Unknown values are absent.
struct StatusJSON: Encodable {
    struct Member: Encodable {
        let id: String
        let address: String
        let role: String
        let leader: Bool
        let automatic: Bool
        let health: String
        let problem: String?
        let lag: UInt64?
        let lastContactSeconds: Double?
        let version: String?
        let diskFreeBytes: UInt64?
        let diskSizeBytes: UInt64?
        let backupAgeSeconds: Double?
        let backupError: String?
        let tlsMode: String?
        let certificateExpiry: UInt64?
        let securityWarning: String?
        let definitionWarnings: [String]?
        let failureDomain: UInt64?
        let weight: UInt64?
        let sqliteVersion: String?
        let warnings: [String]?
    }

    struct Database: Encodable {
        let name: String
        let fileBytes: UInt64
        let sizeBytes: UInt64?
        let freeBytes: UInt64?

        init(_ database: DqliteClusterStatus.Database) {
            self.name = database.name
            self.fileBytes = database.fileSize
            self.sizeBytes = database.size
            self.freeBytes = database.freeSize
        }
    }

    struct ContinuousBackup: Encodable {
        let location: String
        let storedMilliseconds: UInt64?
        let oldestMilliseconds: UInt64?
        let lagSeconds: Double?
        let behind: Bool
        let error: String?
    }

    var healthy = false
    var needsAttention = true
    var summary: String
    var cluster: String?
    var leader: String?
    var tolerableFailures = 0
    var version: Int?
    var members: [Member] = []
    var databases: [Database] = []
    var continuousBackup: ContinuousBackup?
    var removedNodes: [String]?
    var unjoinedNodes: [String]?

    init(failure: String) { self.summary = failure }

    init(_ status: DqliteClusterStatus) {
        self.healthy = status.isHealthy
        self.summary = status.summary
        self.version = status.version
        self.leader = status.leader.map { "\($0)" }
        self.tolerableFailures = status.tolerableFailures
        self.members = status.members.map { member in
            Member(
                id: "\(member.id)", address: member.address, role: member.role.rawValue,
                leader: member.id == status.leader, automatic: member.isAutomatic, health: "\(member.health)",
                problem: member.problem, lag: member.lag,
                lastContactSeconds: member.lastContact.map { $0 / .seconds(1) }, version: member.version,
                diskFreeBytes: member.freeDiskSpace, diskSizeBytes: member.diskSize,
                backupAgeSeconds: member.backupAge.map { $0 / .seconds(1) }, backupError: member.backupError,
                tlsMode: member.tlsMode, certificateExpiry: member.certificateExpiry,
                securityWarning: member.securityWarning,
                definitionWarnings: member.definitionWarnings.isEmpty ? nil : member.definitionWarnings,
                failureDomain: member.failureDomain, weight: member.weight, sqliteVersion: member.sqliteVersion,
                warnings: member.warnings.isEmpty ? nil : member.warnings)
        }
        self.needsAttention = status.needsAttention
        self.cluster = status.clusterID
        self.databases = status.databases.map(Database.init)
        self.continuousBackup = status.continuousBackup.map { backup in
            ContinuousBackup(
                location: backup.location, storedMilliseconds: backup.storedMilliseconds,
                oldestMilliseconds: backup.oldestMilliseconds,
                lagSeconds: backup.lag.map { $0 / .seconds(1) }, behind: backup.isBehind, error: backup.error)
        }
        if !status.removedNodes.isEmpty { self.removedNodes = status.removedNodes }
        if !status.unjoinedNodes.isEmpty { self.unjoinedNodes = status.unjoinedNodes }
    }
}

/// Returns a value as one line of JSON that is safe for a terminal.
func jsonLine(_ value: some Encodable) throws -> String {
    let encoder = JSONEncoder()
    encoder.keyEncodingStrategy = .convertToSnakeCase
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    let scalars = String(decoding: try encoder.encode(value), as: UTF8.self).unicodeScalars.map { scalar in
        Terminal.escapeInJSON(scalar) ?? String(scalar)
    }
    return scalars.joined() + "\n"
}
