import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct LeaderSearchTests {
    static let a = DqliteAddress.hostname("a", port: 1)
    static let b = DqliteAddress.hostname("b", port: 1)
    static let c = DqliteAddress.hostname("c", port: 1)

    static func search(_ addresses: DqliteAddress...) -> LeaderSearch<Int> {
        LeaderSearch(
            addresses: addresses, pollInterval: .milliseconds(50), policy: .init(), random: SeededRandom(seed: 1))
    }

    @Test func asksAllNodesConcurrently() {
        var search = Self.search(Self.a, Self.b, Self.a, Self.c)
        #expect(search.begin().words == ["connect a", "connect b", "connect c"])
        #expect(search.received(.connected(2), from: Self.b).words == ["ask b 2"])
        #expect(search.received(.connected(1), from: Self.a).words == ["ask a 1"])
        // Node c has not responded, but the search does not wait for it.
        #expect(search.received(.responded(Self.b), from: Self.b).words == ["close 1", "found b 2"])
        #expect(search.received(.connected(3), from: Self.c).words == ["close 3"])
        #expect(search.received(.responded(Self.b), from: Self.a).words == [])
    }

    @Test func asksNodeThatIsReportedAsLeader() {
        var search = Self.search(Self.a)
        _ = search.begin()
        _ = search.received(.connected(1), from: Self.a)
        #expect(search.received(.responded(Self.b), from: Self.a).words == ["wait a", "connect b"])
        #expect(search.received(.connected(2), from: Self.b).words == ["ask b 2"])
        #expect(search.received(.responded(Self.b), from: Self.b).words == ["close 1", "found b 2"])
    }

    @Test func pollsOnSameConnectionsWithoutLeader() throws {
        var search = Self.search(Self.a, Self.b)
        _ = search.begin()
        for (address, link) in [(Self.a, 1), (Self.b, 2)] {
            _ = search.received(.connected(link), from: address)
            for _ in 0..<20 {
                let actions = search.received(.responded(nil), from: address)
                try #require(actions.words == ["wait \(address.description.first!)"])
                let (pause, number) = try #require(actions.first?.pause)
                #expect(pause >= .milliseconds(25) && pause <= .milliseconds(50))
                #expect(search.received(.waited(number + 1), from: address).isEmpty)
                #expect(
                    search.received(.waited(number), from: address).words
                        == ["ask \(address.description.first!) \(link)"])
            }
        }
    }

    @Test func contradictoryResponsesDoNotSpeedUpPolling() {
        var search = Self.search(Self.a, Self.b)
        _ = search.begin()
        _ = search.received(.connected(1), from: Self.a)
        _ = search.received(.connected(2), from: Self.b)
        #expect(search.received(.responded(Self.b), from: Self.a).words == ["wait a"])
        #expect(search.received(.responded(Self.a), from: Self.b).words == ["wait b"])
    }

    @Test func backsOffFromUnreachableNodeUntilItIsReportedAsLeader() throws {
        var search = Self.search(Self.a, Self.b)
        _ = search.begin()
        _ = search.received(.connected(1), from: Self.a)
        var pauses: [Duration] = []
        for _ in 0..<8 {
            let actions = search.received(.failed(DqliteError(.connectFailed)), from: Self.b)
            let (pause, number) = try #require(actions.first?.pause)
            pauses.append(pause)
            #expect(search.received(.waited(number), from: Self.b).words == ["connect b"])
        }
        for (pause, base) in zip(pauses, [50, 100, 200, 400, 800, 1000, 1000, 1000]) {
            #expect(pause >= .milliseconds(base / 2) && pause <= .milliseconds(base))
        }
        #expect(search.lastError?.code == .connectFailed)
        let number = try #require(
            search.received(.failed(DqliteError(.connectFailed)), from: Self.b).first?.pause?.number)
        #expect(search.received(.responded(Self.b), from: Self.a).words == ["wait a", "connect b"])
        // The timer of the canceled pause fires later.
        #expect(search.received(.waited(number), from: Self.b).isEmpty)
    }

    @Test func reconnectsToSilentNode() throws {
        var search = Self.search(Self.a)
        _ = search.begin()
        _ = search.received(.connected(1), from: Self.a)
        let actions = search.received(.failed(DqliteError(.deadlineExceeded)), from: Self.a)
        #expect(actions.words == ["close 1", "wait a"])
        let number = try #require(actions.last?.pause?.number)
        #expect(search.received(.waited(number), from: Self.a).words == ["connect a"])
    }

    @Test func limitsReportedAddresses() {
        var search = Self.search(Self.a)
        _ = search.begin()
        _ = search.received(.connected(1), from: Self.a)
        var count = 1
        for port in 2...200 {
            let reported = DqliteAddress.hostname("reported", port: port)
            let actions = search.received(.responded(reported), from: Self.a)
            count += actions.count - 1
            _ = search.received(.waited(actions[0].pause!.number), from: Self.a)
        }
        #expect(count == LeaderSearch<Int>.maximumAddresses)
    }
}

extension [LeaderSearch<Int>.Action] {
    /// The actions as text, with only the host of each address.
    var words: [String] {
        self.map { action in
            switch action {
            case .connect(let address): "connect \(address.description.first!)"
            case .ask(let address, let link): "ask \(address.description.first!) \(link)"
            case .wait(let address, _, _): "wait \(address.description.first!)"
            case .close(let link): "close \(link)"
            case .found(let address, let link): "found \(address.description.first!) \(link)"
            }
        }
    }
}

extension LeaderSearch<Int>.Action {
    var pause: (Duration, number: UInt64)? {
        if case .wait(_, let duration, let number) = self { (duration, number) } else { nil }
    }
}
