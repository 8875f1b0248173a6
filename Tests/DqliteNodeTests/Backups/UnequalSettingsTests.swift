import DqliteClient
import DqliteProtocol
import DqliteTesting
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// One node's forgotten setting shows before a failover, and deletes nothing after it.
@Suite(.exclusive, .timeLimit(.minutes(5))) struct UnequalSettingsTests {
    @Test func statusAndMetricShowDifferences() async throws {
        try await BackupSite.with { site in
            try await site.withCluster { node in
                let folder: String = node.id == 3 ? "/old" : node.id == 2 ? "//new/" : "/new"
                node.continuousBackup = .init(location: site.path + folder)
                guard node.id == 3 else { return }
                (node.continuousBackup.retention, node.storage.maximumTransactionSize) = (.seconds(2), 1 << 20)
            } _: { cluster, _ in
                try #require(try await cluster.leader() == 1)
                let status = try await DqliteCluster(members: cluster.addresses, logger: BackupSite.logger).status()
                let warnings: [String] = status.members.flatMap(\.warnings).map { String($0.prefix { $0 != "," }) }
                let flags: [String] = [
                    "backup-to \(site.path)/old", "backup-retention 2s", "maximum-transaction-size 1MiB",
                ]
                #expect(warnings == flags.map { "it has --" + $0 })
                var samples: [Substring?] = []
                for id in cluster.ids {
                    let report: NodeReport = try #require(await cluster.node(id)?.report())
                    let lines: [Substring] = PrometheusText(report, NodeMetrics()).text.split(separator: "\n")
                    samples.append(lines.first { $0.hasPrefix("dqlite_node_settings_checksum ") })
                }
                #expect(samples[0] == samples[1] && samples[0] != samples[2])
            }
        }
    }

    /// - Parameter hasWitness: Whether the follower that remains has a backup, and thus a retention period.
    @Test(arguments: [true, false]) func shorterRetentionOfOneNodeDeletesNothing(hasWitness: Bool) async throws {
        try await BackupSite.with { site in
            try await site.withCluster { node in
                if node.id == 2, !hasWitness { node.continuousBackup = .init() }
                if node.id == 3 { node.continuousBackup.retention = .seconds(1) }
            } _: { cluster, client in
                var step = 0
                /// Stores a restore point, and returns the time of the oldest one.
                func advance() async throws -> DqliteBackupTime {
                    step += 1
                    try await client.write(step...step)
                    try await cluster.waitForBackup()
                    return try await DqliteBackupReader(site.settings).moments[0]
                }
                let oldest: DqliteBackupTime = try await advance()
                try await cluster.node(1)?.transferLeadership(to: 3)
                await cluster.stop(1)
                let end: ContinuousClock.Instant = .now + .seconds(3)
                while .now < end { try #require(try await advance() == oldest) }
                let report: ContinuousBackupReport = try await cluster.backup()
                #expect(report.oldestMilliseconds == UInt64(oldest.milliseconds))
                #expect(report.error.contains("--backup-retention") == !hasWitness)

                try await cluster.start(1) { $0.continuousBackup.retention = .seconds(1) }
                await cluster.stop(2)
                try await cluster.start(2) { if hasWitness { $0.continuousBackup.retention = .seconds(1) } }
                try await BackupSite.wait { try await advance() > oldest }
                try await BackupSite.wait { try await cluster.backup().oldestMilliseconds > report.oldestMilliseconds }
            }
        }
    }
}
