import NIOCore
import Synchronization
import TortureChecks

/// A table of the current faults on the routes between nodes and clients. It notifies its listeners of every change.
final class RouteTable: Sendable {
    /// The current condition of a route.
    struct Condition: Hashable, Sendable {
        var cut: Partition.Effect?
        var delay = Duration.zero
    }

    private struct State {
        /// The current interruptions, by number. They may overlap, and each ends separately.
        var cuts: [Int: (routes: Set<Route>, effect: Partition.Effect)] = [:]
        var delays: [Int: (routes: Set<Route>, by: Duration)] = [:]
        var lastNumber = 0
        var nodes: [String: Int] = [:]
        var listeners: [(key: ObjectIdentifier, notify: @Sendable () -> Void)] = []
    }

    private let state = Mutex(State())

    func add(_ node: Int, at address: String) { self.state.withLock { $0.nodes[address] = node } }
    func node(at address: String) -> Int? { self.state.withLock { $0.nodes[address] } }

    func condition(of route: Route) -> Condition {
        self.state.withLock { state in
            var condition = Condition()
            for cut in state.cuts.values where cut.routes.contains(route) {
                if condition.cut != .broken { condition.cut = cut.effect }
            }
            for delay in state.delays.values where delay.routes.contains(route) {
                condition.delay = max(condition.delay, delay.by)
            }
            return condition
        }
    }

    /// Interrupts routes.
    ///
    /// - Returns: The number to pass to ``heal(_:)``.
    func cut(_ routes: Set<Route>, _ effect: Partition.Effect) -> Int { self.change { $0.cuts[$1] = (routes, effect) } }

    /// Delays the data on routes.
    ///
    /// - Returns: The number to pass to ``heal(_:)``.
    func delay(_ routes: Set<Route>, by duration: Duration) -> Int {
        self.change { $0.delays[$1] = (routes, duration) }
    }

    func heal(_ number: Int) {
        _ = self.change { state, _ in
            state.cuts[number] = nil
            state.delays[number] = nil
        }
    }

    func healAll() {
        _ = self.change { state, _ in
            state.cuts = [:]
            state.delays = [:]
        }
    }

    private func change(_ body: (inout State, Int) -> Void) -> Int {
        let (number, listeners) = self.state.withLock { state in
            state.lastNumber += 1
            body(&state, state.lastNumber)
            return (state.lastNumber, state.listeners)
        }
        for listener in listeners { listener.notify() }
        return number
    }

    func listen(_ key: ObjectIdentifier, _ listener: (@Sendable () -> Void)?) {
        self.state.withLock { state in
            state.listeners.removeAll { $0.key == key }
            if let listener { state.listeners.append((key, listener)) }
        }
    }
}
