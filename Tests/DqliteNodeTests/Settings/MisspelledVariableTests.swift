import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Nodes that have run alone by mistake cannot merge their data.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct MisspelledVariableTests {
    private func start(in path: String, with variable: String) async throws {
        let variables: [String: String] = ["DQLITE_DATA": path, variable: "127.0.0.1:1"]
        let flags: [String: [String]] = ["address": ["127.0.0.1:0"], "log-segment-size": ["1MiB"]]
        let settings = try NodeSettings.program(flags: flags, variables: variables)
        let node = DqliteNode(configuration: settings.node, logger: BackupSite.logger)
        async let _: Void = node.run()
        _ = try await node.waitUntilReady()
    }

    @Test(arguments: ["DQLITE_MEMBER", "DQLITE_JION", "dqlite_members", "DQLTIE_MEMBERS", "DQLITE_SETTING_FILE"])
    func onlyANodeWithoutDataRefusesToStart(variable: String) async throws {
        try await withTemporaryDirectoryAsync { folder in
            let path: String = folder + "/node"
            let error = await #expect(throws: DqliteNodeError.self) { try await self.start(in: path, with: variable) }
            #expect(error?.message.contains(variable) == true)
            #expect(!FileManager.default.fileExists(atPath: path))
            try await self.start(in: path, with: "DQLITE_VERSION")
            try await self.start(in: path, with: variable)
        }
    }
}
