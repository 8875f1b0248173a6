import DqliteProtocol
import DqliteRaft
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Nodes can find each other with DNS names that have the addresses of all of them.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct DiscoveryTests {
    private static let names = [DqliteAddress.hostname("db", port: 9000), .hostname("spare", port: 9001)]

    /// Returns what a node at 10.0.0.1 or fd00::1 knows if DNS returns `hosts` for the first name.
    private func founders(_ hosts: [String], own: String = "10.0.0.1", after duration: Duration = .seconds(5))
        -> Founders
    {
        let settings = DiscoverySettings(resolve: { $0 == "db" ? hosts : [] })
        let discovery = Discovery(
            names: Self.names, count: 3, own: .hostname(own, port: 9000), settings: settings)
        let start = ContinuousClock.now
        let first = discovery.founders(now: start)
        return first.discovery?.founders(now: start + duration) ?? first
    }

    private func step(_ founders: Founders) -> Founders.Step {
        var hellos = founders.list.enumerated().map { index, founder in
            var hello = PeerHello()
            hello.address = founder.address
            hello.serverID = UInt64(index + 1)
            hello.listChecksum = founders.checksum
            return hello
        }
        if hellos.isEmpty { hellos = [PeerHello()] }
        return founders.nextStep(
            own: hellos[0], responses: Dictionary(uniqueKeysWithValues: hellos.dropFirst().map { ($0.address, $0) }))
    }

    @Test func clusterNeedsExactNumberOfAddresses() throws {
        for hosts in [
            [], ["10.0.0.1", "10.0.0.2"], ["10.0.0.1", "10.0.0.2", "10.0.0.2", "::1"],
            ["10.0.0.2", "10.0.0.3", "10.0.0.4"], ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"],
        ] {
            let founders = self.founders(hosts)
            #expect(founders.checksum == 0)
            guard case .wait(let reason) = self.step(founders) else {
                Issue.record("a cluster forms with \(hosts)")
                continue
            }
            #expect(reason.contains("for db:9000, spare:9001, but"))
        }
        let founders = self.founders(["fd00::2", "fd00::1", "10.0.0.1", "fd00::3"], own: "fd00::1")
        #expect(founders.list.map(\.address) == ["[fd00::1]:9000", "[fd00::2]:9000", "[fd00::3]:9000"])
        guard case .form = self.step(founders) else {
            Issue.record("no cluster forms")
            return
        }
    }

    @Test func newAddressesMustSettle() {
        let hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
        #expect(
            self.step(self.founders(hosts, after: .seconds(4)))
                == .wait("the addresses of db:9000, spare:9001 have just changed"))
    }

    /// A member must not depend on DNS, which can fail or return only addresses of other nodes.
    @Test func memberStaysInClusterWithoutDNS() {
        var own = PeerHello()
        own.address = "10.0.0.1:9000"
        own.cluster = ClusterID(created: 1, number: 1)
        for hosts in [[], ["10.0.0.2"]] { #expect(self.founders(hosts).nextStep(own: own, responses: [:]) == .join) }
    }

    @Test(.realTime("DNS")) func systemResolvesNames() {
        #expect(Discovery.resolve("localhost").contains { $0 == "127.0.0.1" || $0 == "::1" })
        #expect(Discovery.resolve("missing.invalid").isEmpty)
    }

    // MARK: New nodes

    /// Returns what a new node does. A capital letter is a member that responds: a voter, a standby, or a standby that
    /// awaits its vote. "r" is a voter that only the leader has just heard from.
    private func step(_ members: String, of count: Int, isComplete: Bool = true) -> String {
        let reports = members.enumerated().map { index, letter in
            MemberReport(
                serverID: UInt64(index), address: "\(index)", role: "Vvr".contains(letter) ? .voter : .standby,
                awaitsVote: "Aa".contains(letter), silenceMilliseconds: letter == "r" ? 100 : 60_000)
        }
        let present = zip(members, reports).filter(\.0.isUppercase).map(\.1.serverID)
        switch Vacancy(members: reports, count: count, present: Set(present), isComplete: isComplete).nextStep {
        case .join(let lost): return (["vote"] + lost.map(\.address)).joined(separator: " for ")
        case .joinAsStandby: return "stand by"
        case .wait(let address): return "wait for \(address)"
        }
    }

    @Test func newNodeReplacesOnlyMembersThatNoNodeCanBe() {
        #expect(self.step("vVV", of: 3) == "vote for 0")
        #expect(self.step("VaV", of: 3) == "vote for 1")
        #expect(self.step("VVr", of: 3) == "wait for 2")
        #expect(self.step("vVVVv", of: 5, isComplete: false) == "wait for 0")
        #expect(self.step("vVVVv", of: 5) == "vote for 0 for 4")
        #expect(self.step("sVVV", of: 3) == "stand by")
    }

    @Test func clusterGrows() {
        #expect(self.step("VVV", of: 3) == "vote")
        #expect(self.step("VVVs", of: 5) == "vote")
        #expect(self.step("vVV", of: 5, isComplete: false) == "vote")
        #expect(self.step("vVV", of: 5) == "vote for 0")
    }

    // MARK: Two clusters

    /// While nodes are replaced, DNS returns different addresses to different nodes. Two of them must not create
    /// clusters that both have a majority.
    @Test func onlyOneClusterForms() {
        var formed = 0
        for seed in 0..<100 {
            var run = FormingRun(seed: seed, settlingTime: .seconds(5))
            run.run()
            #expect(run.clustersWithMajority <= 1, "seed \(seed)")
            formed += run.clustersWithMajority
        }
        #expect(formed > 50)
    }

    /// Without the time to settle, the same runs must find two clusters.
    @Test func runsFindTwoClustersIfListsDoNotSettle() {
        let found = (0..<1000).contains { seed in
            var run = FormingRun(seed: seed, settlingTime: .zero)
            run.run()
            return run.clustersWithMajority > 1
        }
        #expect(found)
    }

    // MARK: Real nodes

    #if os(Linux)
        /// On Linux, all addresses that begin with 127 belong to the loopback interface.
        @Test func nodesFormClusterAndKeepItWithNewAddresses() async throws {
            let port = LoopbackPort.unassigned()
            let hosts = Mutex(["127.0.0.1", "127.0.0.2"])
            try await withTemporaryDirectoryAsync { path in
                var ids: [UInt64] = [1, 2, 3]
                func run(_ addresses: [Int], _ body: ([DqliteNode]) async throws -> Void) async throws {
                    let nodes = addresses.enumerated().map { index, address in
                        var configuration = DqliteNodeConfiguration(
                            address: .hostname("127.0.0.\(address)", port: port), dataDirectory: "\(path)/\(index)")
                        // All of these nodes run on the same machine.
                        configuration.id = ids[index]
                        configuration.start = .membersNamed([.hostname("db", port: port)], count: 3)
                        configuration.discovery = DiscoverySettings(
                            resolve: { _ in hosts.withLock { $0 } }, settlingTime: .seconds(1))
                        return DqliteNode(
                            configuration: configuration,
                            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
                    }
                    try await withThrowingTaskGroup { group in
                        for node in nodes { group.addTask { try await node.run() } }
                        try await body(nodes)
                        group.cancelAll()
                        while let result = await group.nextResult() { try result.get() }
                    }
                }
                func waitForVoters(_ addresses: [Int], _ nodes: [DqliteNode]) async throws {
                    let expected = Set(
                        addresses.enumerated().map { index, address in
                            DqliteServer(
                                id: ids[index], address: .hostname("127.0.0.\(address)", port: port), role: .voter)
                        })
                    while !nodes.allSatisfy({ Set($0.status?.servers ?? []) == expected }) {
                        try await Task.sleep(for: .milliseconds(5))
                    }
                }
                try await run([1, 2, 3]) { nodes in
                    while nodes.contains(where: { $0.status == nil }) { try await Task.sleep(for: .milliseconds(5)) }
                    try await Task.sleep(for: .seconds(2))
                    #expect(nodes.allSatisfy { $0.status?.servers.isEmpty == true }, "two addresses are not enough")
                    hosts.withLock { $0.append("127.0.0.3") }
                    for node in nodes { _ = try await node.waitUntilReady() }
                    #expect(nodes[0].status?.servers.count == 3)
                }
                // All nodes restart with other addresses, and one of them gets the old address of another one.
                hosts.withLock { $0 = ["127.0.0.3", "127.0.0.4", "127.0.0.5"] }
                try await run([3, 4, 5]) { try await waitForVoters([3, 4, 5], $0) }
                // One of them loses its data and gets another address. It returns as the same member.
                try FileManager.default.removeItem(atPath: path + "/0")
                hosts.withLock { $0 = ["127.0.0.4", "127.0.0.5", "127.0.0.6"] }
                try await run([6, 4, 5]) { try await waitForVoters([6, 4, 5], $0) }
                // Its disk is not mounted, and it gets another ID, as after an import. It replaces the member.
                try FileManager.default.moveItem(atPath: path + "/0", toPath: path + "/disk")
                ids[0] = 7
                try await run([6, 4, 5]) { try await waitForVoters([6, 4, 5], $0) }
                // The removed member returns with that disk, and replaces its successor.
                try FileManager.default.removeItem(atPath: path + "/0")
                try FileManager.default.moveItem(atPath: path + "/disk", toPath: path + "/0")
                hosts.withLock { $0 = ["127.0.0.4", "127.0.0.5", "127.0.0.7"] }
                ids[0] = 1
                try await run([7, 4, 5]) { try await waitForVoters([7, 4, 5], $0) }
            }
        }
    #endif
}

/// Nodes without data that form a cluster, in simulated time. Some are replaced by nodes with other addresses before
/// the old ones have stopped.
private struct FormingRun {
    /// The addresses that DNS returns to a node. The node reads them while it is in an array.
    private final class View: Sendable {
        let hosts = Mutex<[String]>([])
    }

    private struct Node {
        var hello = PeerHello()
        var view = View()
        var founders: Founders
        /// When the node is replaced and stops, or `nil`.
        var end: Int?
        var roundStart = 0
        /// The time at which each node is asked.
        var questions: [(address: String, time: Int)] = []
        var responses: [String: PeerHello] = [:]
        var isWaiting = true
        var next: Int
    }

    /// The length of a step of the simulation. All times are numbers of steps.
    private static let step = Duration.milliseconds(100)
    private static let length = 400

    private let start = ContinuousClock.now
    private let settlingTime: Duration
    private var random: SeededRandom
    private var nodes: [Node] = []
    /// The addresses of the nodes at each time.
    private var history: [[String]] = []
    private var founded: [(cluster: ClusterID, members: Int)] = []
    private var contacts: [(cluster: ClusterID, address: String, time: Int)] = []

    init(seed: Int, settlingTime: Duration) {
        self.random = SeededRandom(seed: UInt64(seed))
        self.settlingTime = settlingTime
    }

    /// The number of clusters that have accepted a majority of their members.
    var clustersWithMajority: Int {
        self.founded.count { founded in
            self.nodes.count { $0.hello.cluster == founded.cluster } > founded.members / 2
        }
    }

    private mutating func addNode(at now: Int) {
        let number = self.nodes.count + 1
        // A new node often has a lower address than the others, and must then create the cluster.
        let host = "10.0.\(self.random.below(100)).\(number)"
        let view = View()
        let discovery = Discovery(
            names: [.hostname("db", port: 9000)], count: 3, own: .hostname(host, port: 9000),
            settings: DiscoverySettings(resolve: { _ in view.hosts.withLock { $0 } }, settlingTime: self.settlingTime))
        var node = Node(view: view, founders: Founders([], discovery: discovery, obstacle: "new"), next: now)
        node.hello.address = "\(host):9000"
        node.hello.serverID = UInt64(number)
        self.nodes.append(node)
    }

    mutating func run() {
        for _ in 0..<3 { self.addNode(at: self.random.below(20)) }
        for now in 0..<Self.length {
            // Replace up to two nodes at random. DNS returns the address of the new node instead of the old one, which
            // stops later.
            if self.nodes.count < 5, self.random.once(in: 20) {
                let running = self.nodes.indices.filter { self.nodes[$0].end == nil }
                self.nodes[running[self.random.below(running.count)]].end = now + self.random.below(50)
                self.addNode(at: now)
            }
            self.history.append(self.nodes.filter { $0.end == nil }.map { String($0.hello.address.dropLast(5)) })
            for contact in self.contacts where contact.time == now {
                if let index = self.running(contact.address, at: now), self.nodes[index].hello.cluster == nil {
                    self.nodes[index].hello.cluster = contact.cluster
                }
            }
            for index in self.nodes.indices.shuffled(using: &self.random) where self.nodes[index].end ?? .max > now {
                self.advance(index, to: now)
            }
        }
    }

    private func running(_ address: String, at now: Int) -> Int? {
        self.nodes.firstIndex { $0.hello.address == address && $0.end ?? .max > now }
    }

    private mutating func advance(_ index: Int, to now: Int) {
        guard self.nodes[index].hello.cluster == nil else { return }
        let time = self.start + Self.step * now
        if self.nodes[index].isWaiting {
            guard self.nodes[index].next <= now else { return }
            // Some nodes get old addresses from a cache.
            let known = self.history[max(0, now - (self.random.once(in: 2) ? self.random.below(30) : 0))]
            self.nodes[index].view.hosts.withLock { $0 = known }
            let founders = self.nodes[index].founders.discovery!.founders(now: time)
            self.nodes[index].founders = founders
            self.nodes[index].hello.listChecksum = founders.checksum
            self.nodes[index].roundStart = now
            self.nodes[index].responses = [:]
            self.nodes[index].questions = founders.list.map(\.address).filter { $0 != self.nodes[index].hello.address }
                .map { ($0, now + self.random.below(20)) }
            self.nodes[index].isWaiting = false
        }
        for question in self.nodes[index].questions where question.time == now {
            if let other = self.running(question.address, at: now) {
                self.nodes[index].responses[question.address] = self.nodes[other].hello
            }
        }
        guard self.nodes[index].questions.allSatisfy({ $0.time <= now }) else { return }
        let node = self.nodes[index]
        let roundStart = self.start + Self.step * node.roundStart
        let isRecent =
            self.settlingTime == .zero || node.founders.discovery!.isRecent(since: roundStart, now: time)
        switch node.founders.nextStep(own: node.hello, responses: node.responses) {
        case .form(let configuration) where isRecent:
            let cluster = ClusterID(created: 1, number: UInt64(self.founded.count + 1))
            self.founded.append((cluster, configuration.servers.count))
            self.nodes[index].hello.cluster = cluster
            for server in configuration.servers where server.address != node.hello.address {
                self.contacts.append((cluster, server.address, now + 1 + self.random.below(20)))
            }
        case .join: self.nodes[index].hello.cluster = node.responses.values.compactMap(\.cluster).first
        default: break
        }
        self.nodes[index].isWaiting = true
        self.nodes[index].next = now + 1 + self.random.below(10)
    }
}
