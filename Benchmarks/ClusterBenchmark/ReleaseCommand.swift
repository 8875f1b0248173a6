import ArgumentParser
import BenchmarkSupport
import DqliteClient
import Foundation
import NIOCore
import NIOPosix

/// `cluster-benchmark release`: compares today's program with an earlier release.
struct ReleaseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "release", abstract: "Compare the speed and the memory with those of an earlier release.",
        discussion: """
            Clusters of three nodes insert and select rows, and run batches. Single nodes with a large database \
            restart, and scan it. The two programs take turns. RELEASED_DQLITE names the earlier one.
            """)

    @Option(help: "Number of rounds. The table shows medians.") var rounds = 9
    @Option(help: "Length of a round of inserts or selects in seconds.") var seconds = 1.0
    @Option(help: "Size of the large database in megabytes, or 0 for none.") var megabytes = 5000
    @Option(parsing: .upToNextOption, help: "Numbers of clients.") var clients = [1, 16]
    @Flag(help: "Measure only inserts.") var insertsOnly = false
    @Flag(help: "Compare inserts and selects with and without TLS instead, both with today's program.") var tls = false
    @Flag(help: "Compare them with and without a continuous backup instead.") var backup = false

    private var sides: [(title: String, implementation: Implementation)] {
        if self.tls { return [("TLS", .encrypted), ("plain", .ours)] }
        return self.backup ? [("backup", .backedUp), ("none", .ours)] : [("today", .ours), ("release", .release)]
    }

    func run() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let directory = try Disk.makeDirectory(for: "cluster-benchmark")
        defer { try? FileManager.default.removeItem(at: directory) }
        Cleanup.shared.handleSignals(removing: directory)
        printLine(Machine.description(of: directory) + ", " + Machine.date)
        let (first, second) = (self.sides[0].title, self.sides[1].title)
        var table = Table([
            .init(title: "measurement", width: 44, isLeft: true), .init(title: first, width: 9),
            .init(title: second, width: 9), .init(title: "\(first) / \(second)", width: 15),
        ])
        table.showTitles()
        try await self.withClusters(of: 3, in: directory, group) { try await self.compareLoad($0, group, &table) }
        if !self.tls, !self.backup, !self.insertsOnly, self.megabytes > 0 {
            try await self.withClusters(of: 1, in: directory, group) { try await self.compareLargeDatabase($0, &table) }
        }
        try await group.shutdownGracefully()
    }

    private func withClusters(
        of nodes: Int, in directory: URL, _ group: MultiThreadedEventLoopGroup, _ body: ([Cluster]) async throws -> Void
    ) async throws {
        let folder = directory.appending(path: "\(nodes)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        var clusters: [Cluster] = []
        defer { for cluster in clusters { cluster.stop() } }
        for (_, implementation) in self.sides {
            clusters.append(try await Cluster.start(implementation, nodes: nodes, in: folder, group: group))
        }
        try await body(clusters)
    }

    /// Measures both clusters in each round, and adds the medians and the median of the rounds' ratios.
    private func compare(
        _ title: String, _ clusters: [Cluster], _ table: inout Table, _ measure: (Cluster) async throws -> Double
    ) async throws {
        var values: [[Double]] = [[], []]
        for round in 0..<self.rounds {
            // Alternate the order, because each side affects the disk for the next one.
            for side in round.isMultiple(of: 2) ? [0, 1] : [1, 0] {
                values[side].append(try await measure(clusters[side]))
            }
        }
        table.add([title] + (values + [zip(values[0], values[1]).map(/)]).map { text(median($0)) })
    }

    private func compareLoad(
        _ clusters: [Cluster], _ group: MultiThreadedEventLoopGroup, _ table: inout Table
    ) async throws {
        let load = Load(
            group: group, data: Dataset(rows: 100_000),
            backoff: Backoff(first: .milliseconds(10), longest: .milliseconds(100)))
        for cluster in clusters {
            try await cluster.withConnection { connection in
                try await load.data.fill(connection, for: [.selects])
                for sql in Workload.schema { try await connection.execute(DqliteQuery(unsafeSQL: sql)) }
            }
        }
        for workload in self.insertsOnly ? [Workload.inserts] : [.inserts, .selects, .batches] {
            for clients in self.clients {
                try await self.compare("\(workload.title), \(clients) at a time, per s", clusters, &table) {
                    try await load.run(workload, on: $0, clients: clients, time: .seconds(self.seconds)).round.rate
                }
            }
        }
    }

    private func compareLargeDatabase(_ clusters: [Cluster], _ table: inout Table) async throws {
        // A page holds 19 of these rows, so each statement adds 20 MB.
        let fill: DqliteQuery = """
            WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 92800)
            INSERT INTO large (account, note) SELECT x % 1000, printf('%.200c', '.') FROM c
            """
        for cluster in clusters {
            try await cluster.withConnection { connection in
                try await connection.execute("CREATE TABLE large (id INTEGER PRIMARY KEY, account, note)")
                for _ in 0..<self.megabytes / 20 { try await connection.execute(fill) }
            }
        }
        func seconds(_ cluster: Cluster, _ query: DqliteQuery, startsNode: Bool = false) async throws -> Double {
            try await ContinuousClock().measure {
                if startsNode { try await cluster.nodes[0].start() }
                try await cluster.withConnection { _ = try await $0.value(query, as: Int.self) }
            }.inSeconds
        }
        try await self.compare("restart until the first read, ms", clusters, &table) { cluster in
            cluster.stop()
            try cluster.evictDatabase()
            return 1000 * (try await seconds(cluster, "SELECT account FROM large WHERE id = 1", startsNode: true))
        }
        try await self.compare("anonymous memory after the restart, MB", clusters, &table) {
            Double($0.nodes[0].memory.anonymous) / 1e6
        }
        for isCached in [false, true] {
            let title = "scan from \(isCached ? "the system's cache" : "the disk"), MB per s"
            try await self.compare(title, clusters, &table) { cluster in
                if !isCached { try cluster.evictDatabase() }
                return Double(self.megabytes) / (try await seconds(cluster, "SELECT sum(account) FROM large"))
            }
        }
    }
}

extension Cluster {
    fileprivate func withConnection(_ body: (DqliteConnection) async throws -> Void) async throws {
        let connection = try await self.connect()
        try await body(connection)
        await connection.close()
    }

    /// Removes the first node's database file from the system's cache.
    fileprivate func evictDatabase() throws {
        let file = try FileHandle(
            forReadingFrom: self.nodes[0].dataDirectory.appending(path: "databases/" + Self.database))
        #if os(Linux)
            posix_fadvise(file.fileDescriptor, 0, 0, POSIX_FADV_DONTNEED)
        #endif
        try file.close()
    }
}
