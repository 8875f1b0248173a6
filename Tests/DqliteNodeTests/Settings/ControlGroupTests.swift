import Foundation
import Logging
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the memory limit of the cgroup, and the defaults that follow from it.
@Suite(.exclusive) struct ControlGroupTests {
    private static let version2 = "30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
    private static let unlimited = "9223372036854771712\n"

    private static func version1(top: String) -> String {
        """
        37 36 0:33 \(top) /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct
        40 36 0:36 \(top) /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
        46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw

        """
    }

    /// - Parameter files: The contents of the files in `/sys/fs/cgroup`, by their paths.
    private func limit(groups: String, mounts: String, _ files: [String: String]) throws -> Int? {
        try withTemporaryDirectory { root in
            let all = files.map { ("sys/fs/cgroup/" + $0.key, $0.value) }
            for (path, text) in all + [("proc/self/cgroup", groups), ("proc/self/mountinfo", mounts)] {
                let url = URL(filePath: root + "/" + path)
                try FileManager.default.createDirectory(
                    at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
                try Data(text.utf8).write(to: url)
            }
            return ControlGroup.memoryLimit(root: root)
        }
    }

    @Test func version2UsesLowestLimitOfAncestors() throws {
        #expect(try self.limit(groups: "0::/\n", mounts: Self.version2, ["memory.max": "1000\n"]) == 1000)
        #expect(try self.limit(groups: "0::/\n", mounts: Self.version2, ["memory.max": "max\n"]) == nil)
        let nested = [
            "a/memory.max": "3000\n", "a/b:c/memory.max": "2000\n", "a/b:c/d/memory.max": "max\n",
            "a/other/memory.max": "1\n",
        ]
        #expect(try self.limit(groups: "0::/a/b:c/d\n", mounts: Self.version2, nested) == 2000)
        // The visible groups are no ancestors of a process outside its namespace.
        #expect(try self.limit(groups: "0::/../a\n", mounts: Self.version2, ["memory.max": "1000\n"]) == nil)
    }

    @Test func version1UsesMemoryController() throws {
        let groups = "5:cpu,cpuacct:/other\n4:memory:/docker/a\n0::/\n"
        let (host, container) = (Self.version1(top: "/"), Self.version1(top: "/docker/a"))
        let nested = [
            "memory/memory.limit_in_bytes": Self.unlimited, "memory/docker/memory.limit_in_bytes": "2000\n",
            "memory/docker/a/memory.limit_in_bytes": Self.unlimited, "memory/other/memory.limit_in_bytes": "1\n",
        ]
        #expect(try self.limit(groups: groups, mounts: host, nested) == 2000)
        #expect(try self.limit(groups: groups, mounts: container, nested) == nil)
        #expect(try self.limit(groups: groups, mounts: container, ["memory/memory.limit_in_bytes": "1000\n"]) == 1000)
        let inherited = [
            "memory/memory.limit_in_bytes": Self.unlimited,
            "memory/memory.stat": "cache 5\nhierarchical_memory_limit 3000\nhierarchical_memsw_limit 7\n",
        ]
        #expect(try self.limit(groups: groups, mounts: container, inherited) == 3000)
    }

    @Test func missingOrDamagedFilesMeanNoLimit() throws {
        #expect(try withTemporaryDirectory { ControlGroup.memoryLimit(root: $0) } == nil)
        #expect(try self.limit(groups: "0\n", mounts: "- cgroup2\n" + Self.version2, ["memory.max": "1\n"]) == nil)
        #expect(try self.limit(groups: "0::/\n", mounts: Self.version2, ["memory.max": "much\n"]) == nil)
    }

    private func node(mebibytes: Int?, _ flags: [String: [String]] = [:]) throws -> DqliteNodeConfiguration {
        var settings = NodeSettings.program
        settings.node.dataDirectory = "data"
        settings.node.storage.memory.bytes = mebibytes.map { $0 << 20 }
        settings.node.limits.memory = settings.node.storage.memory
        return try settings.reading(flags: flags).node
    }

    /// Returns the limits in MiB.
    private func sizes(_ node: DqliteNodeConfiguration) -> [Int] {
        let storage = node.storage
        return [
            storage.maximumEntrySize, storage.softMemoryLimit, storage.hardMemoryLimit,
            storage.maximumStatementMemory, storage.maximumConnectionMemory, storage.maximumSQLMemory,
            node.limits.requestBytes,
        ].map { $0 >> 20 }
    }

    @Test func nodeWarnsAboutLimitThatTheProcessLacks() {
        var storage = DqliteNodeConfiguration.Storage()
        func warnings() -> [Bool] {
            let limits: [Int?] = [nil, 1 << 30, 2 << 30]
            return limits.map { DqliteNode.memoryWarning(for: storage, processLimit: $0) != nil }
        }
        #expect(warnings() == [false, false, false])
        storage.maximumSQLMemory = 2 << 30
        #expect(warnings() == [true, true, false])
    }

    @Test func defaultsFollowLimit() throws {
        for large in [nil, 4096, 1 << 20] {
            #expect(try self.sizes(self.node(mebibytes: large)) == [64, 48, 256, 256, 512, 1024, 1024])
        }
        #expect(try self.sizes(self.node(mebibytes: 512)) == [64, 32, 128, 64, 128, 128, 128])
        #expect(try self.sizes(self.node(mebibytes: 128)) == [16, 8, 32, 16, 32, 32, 32])
    }

    @Test func explicitSettingsWin() throws {
        let flags = ["memory-limit": ["256MiB"], "maximum-statement-memory": ["300MiB"]]
        #expect(try self.sizes(self.node(mebibytes: 128, flags)) == [16, 8, 256, 300, 300, 300, 32])
        var node = try self.node(mebibytes: 128)
        node.storage.maximumTransactionSize = 100 << 20
        #expect(self.sizes(node) == [100, 8, 32, 16, 32, 32, 32])
    }

    @Test(arguments: [0, 1, 16, 100, 256, 1000, nil])
    func settingsThatAreValidWithoutLimitStayValid(mebibytes: Int?) throws {
        let combinations: [[String: [String]]] = [
            [:], ["maximum-transaction-size": ["100MiB"]], ["maximum-transaction-size": ["128MiB"]],
            ["memory-limit": ["128MiB"]], ["soft-memory-limit": ["256MiB"]],
            ["maximum-transaction-size": ["64KiB"], "memory-limit": ["128KiB"]],
        ]
        for flags in combinations {
            #expect(throws: Never.self) { try self.node(mebibytes: mebibytes, flags).validate() }
        }
    }
}
