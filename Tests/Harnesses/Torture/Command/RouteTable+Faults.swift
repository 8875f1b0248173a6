import NodeProcess
import TortureChecks

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

extension RouteTable {
    /// Causes a fault that only holds back messages or processes, and returns at its end. Real and simulated networks
    /// both follow this table.
    ///
    /// - Parameters:
    ///   - nodes: The numbers of the nodes, from 0.
    ///   - suspend: Suspends the process of a node, and returns it.
    func inject(
        _ fault: Fault, among nodes: [Int], leader: Int?, run: RunState, suspend: (Int) async -> ChildProcess?
    ) async {
        let (now, leader) = (run.clock.now, leader.flatMap(nodes.firstIndex))
        func targets(_ target: Fault.Target) -> [Int] {
            target.nodes(of: nodes.count, leader: leader).map { nodes[$0] }
        }
        func routes(_ partition: Partition) -> Set<Route> {
            func endpoint(_ endpoint: Route.Endpoint) -> Route.Endpoint {
                if case .node(let position) = endpoint { .node(nodes[position]) } else { endpoint }
            }
            let routes = partition.routes(nodes: nodes.count, leader: leader)
            return Set(routes.map { Route(from: endpoint($0.from), to: endpoint($0.to)) })
        }
        func keep(_ number: Int, for duration: Duration) async {
            await pause(duration)
            self.heal(number)
        }
        switch fault {
        case .stop(let target, let lasting):
            run.faultEnd = now + lasting
            var processes: [ChildProcess?] = []
            for node in targets(target) { processes.append(await suspend(node)) }
            await pause(lasting)
            for process in processes { process?.signal(SIGCONT) }
        case .partition(let partition, let lasting):
            await keep(self.cut(routes(partition), partition.effect), for: lasting)
        case .flap(let partition, let every, let lasting):
            while run.clock.now < now + lasting, !Task.isCancelled {
                await keep(self.cut(routes(partition), partition.effect), for: every)
                await pause(every)
            }
        case .delay(let target, let by, let lasting):
            let endpoints = nodes.map { Route.Endpoint.node($0) } + [.clients]
            let routes = endpoints.flatMap { from in endpoints.map { Route(from: from, to: $0) } }
                .filter { route in targets(target).contains { route.from == .node($0) || route.to == .node($0) } }
            await keep(self.delay(Set(routes), by: by), for: lasting)
        case .lag(let target, let lag):
            run.faultEnd = now + lag.lasting
            let routes = routes(Partition(lag.isInward ? .deaf : .mute, target, .held))
            let number = lag.delay.map { self.delay(routes, by: $0) } ?? self.cut(routes, .held)
            await pause(lag.suspension ?? .zero)
            let process = lag.suspension == nil ? nil : await suspend(targets(target)[0])
            await pause(now + lag.lasting - run.clock.now)
            process?.signal(SIGCONT)
            await keep(number, for: .milliseconds(10))
        default: preconditionFailure("the routes have no part in \(fault)")
        }
    }
}
