/// A state machine that finds the leader.
///
/// It asks all known addresses concurrently. While there is no leader, it keeps the connections open, so that asking a
/// node again takes only one round trip. A node that does not respond does not delay the search. `Link` is the type of
/// a connection.
struct LeaderSearch<Link: Sendable>: Sendable {
    typealias Address = DqliteAddress

    /// An action that the caller must perform.
    enum Action: Sendable {
        /// Connect, then report ``Event/connected(_:)`` or ``Event/failed(_:)``.
        case connect(Address)
        /// Ask for the leader, then report ``Event/responded(_:)`` or ``Event/failed(_:)``.
        case ask(Address, Link)
        /// Wait for the duration, then report ``Event/waited(_:)`` with the same number.
        case wait(Address, Duration, UInt64)
        /// Close the connection.
        case close(Link)
        /// End the search, because this node is the leader.
        case found(Address, Link)
    }

    /// The result of an action.
    enum Event: Sendable {
        case connected(Link)
        /// The address of the leader, or `nil` if the node does not know it.
        case responded(DqliteAddress?)
        case failed(DqliteError)
        /// A failure at the time limit of the action.
        case timedOut(DqliteError)
        case waited(UInt64)
    }

    private enum State {
        case connecting
        case asking(Link)
        case waiting(Link?, number: UInt64)
    }

    private struct Probe {
        var state: State
        var backoff: Backoff
        var timeouts = 0
    }

    /// The largest number of addresses that the search uses. Without a limit, nodes could add any number of invalid
    /// ones.
    static var maximumAddresses: Int { 64 }

    private let pollInterval: Duration
    private let policy: DqliteClientConfiguration.RetryPolicy
    private let addresses: [Address]
    private var random: any RandomNumberGenerator & Sendable
    private var probes: [Address: Probe] = [:]
    private var lastNumber: UInt64 = 0
    /// The most recent error of any node.
    private(set) var lastError: DqliteError?

    init(
        addresses: [Address], pollInterval: Duration, policy: DqliteClientConfiguration.RetryPolicy,
        random: any RandomNumberGenerator & Sendable = SystemRandomNumberGenerator()
    ) {
        self.addresses = addresses
        self.pollInterval = pollInterval
        self.policy = policy
        self.random = random
    }

    /// Starts the search at all addresses.
    mutating func begin() -> [Action] { self.addresses.compactMap { self.add($0) } }

    /// Returns the time limit for an action. It doubles with each timeout, because the node may only be far away.
    func timeout(for address: Address, first: Duration, longest: Duration) -> Duration {
        (0..<min(self.probes[address]?.timeouts ?? 0, 32)).reduce(first) { limit, _ in
            max(limit, min(limit, longest / 2) * 2)
        }
    }

    mutating func received(_ event: Event, from address: Address) -> [Action] {
        guard var probe = self.probes[address] else {
            if case .connected(let link) = event { return [.close(link)] }
            return []
        }
        var actions: [Action] = []
        if case .timedOut = event { probe.timeouts += 1 }
        switch (event, probe.state) {
        case (.connected(let link), .connecting):
            probe.state = .asking(link)
            actions = [.ask(address, link)]
        case (.connected(let link), _): return [.close(link)]
        case (.responded(address), .asking(let link)):
            self.probes[address] = nil
            return self.end() + [.found(address, link)]
        case (.responded(let leader), .asking(let link)):
            probe.backoff = Backoff(self.policy)
            let pause = Backoff.jittered(self.pollInterval, using: &self.random)
            actions = [self.wait(address, pause, link, &probe)]
            if let leader, let action = self.follow(leader) { actions.append(action) }
        case (.failed(let error), .asking(let link)), (.timedOut(let error), .asking(let link)):
            self.lastError = error
            actions = [.close(link), self.wait(address, probe.backoff.next(using: &self.random), nil, &probe)]
        case (.failed(let error), .connecting), (.timedOut(let error), .connecting):
            self.lastError = error
            actions = [self.wait(address, probe.backoff.next(using: &self.random), nil, &probe)]
        case (.waited(let number), .waiting(let link?, let expected)) where number == expected:
            probe.state = .asking(link)
            actions = [.ask(address, link)]
        case (.waited(let number), .waiting(nil, let expected)) where number == expected:
            probe.state = .connecting
            actions = [.connect(address)]
        default: return []
        }
        self.probes[address] = probe
        return actions
    }

    private mutating func wait(_ address: Address, _ pause: Duration, _ link: Link?, _ probe: inout Probe) -> Action {
        self.lastNumber += 1
        probe.state = .waiting(link, number: self.lastNumber)
        return .wait(address, pause, self.lastNumber)
    }

    /// Also looks at an address, unless the search already does.
    mutating func add(_ address: Address) -> Action? {
        guard self.probes[address] == nil, self.probes.count < Self.maximumAddresses else { return nil }
        self.probes[address] = Probe(state: .connecting, backoff: Backoff(self.policy))
        return .connect(address)
    }

    /// Connects to the node that another node reported as the leader, unless the search is already connecting or
    /// connected to it. Without this exception, two nodes that report each other would cause endless requests.
    private mutating func follow(_ leader: Address) -> Action? {
        guard let probe = self.probes[leader] else { return self.add(leader) }
        guard case .waiting(nil, _) = probe.state else { return nil }
        self.probes[leader]?.state = .connecting
        return .connect(leader)
    }

    /// Ends the search and closes its connections, without waiting for actions in progress.
    mutating func end() -> [Action] {
        let links = self.probes.values.compactMap { probe -> Link? in
            switch probe.state {
            case .asking(let link), .waiting(let link?, _): link
            case .connecting, .waiting(nil, _): nil
            }
        }
        self.probes = [:]
        return links.map { .close($0) }
    }
}
