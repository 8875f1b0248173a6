import BenchmarkSupport
import DqliteClient
import NIOCore
import NIOPosix

/// Runs clients against a cluster.
struct Load {
    var group: MultiThreadedEventLoopGroup
    var data: Dataset
    var backoff: Backoff

    /// Runs the clients on the event loop that receives their responses. This minimizes their CPU time and leaves more
    /// for the nodes.
    func run(
        _ workload: Workload, on cluster: Cluster, clients count: Int, time: Duration, warmUp: Duration? = nil,
        stopFlag: StopFlag = StopFlag()
    ) async throws -> LoadFigures {
        let leader = try await cluster.leader()
        let executor = EventLoopTaskExecutor(self.group.next())
        return try await withTaskExecutorPreference(executor) {
            var clients: [Client] = []
            do {
                for index in 0..<count {
                    let connection = try await Cluster.connect(
                        to: leader.port, tls: cluster.tls, encoding: workload == .batches ? .protobuf : .dqlite,
                        group: self.group)
                    clients.append(
                        try await Client(
                            workload, self.data, connection, backoff: self.backoff, seed: index * 7919))
                }
                let figures = try await self.run(clients, leader, cluster, { Round(time, warmUp: warmUp) }, stopFlag)
                for client in clients { await client.connection.close() }
                return figures
            } catch {
                for client in clients { await client.connection.close() }
                throw error
            }
        }
    }

    private func run(
        _ clients: [Client], _ leader: ClusterNode, _ cluster: Cluster, _ beginRound: () -> Round,
        _ stopFlag: StopFlag
    ) async throws -> LoadFigures {
        for node in cluster.nodes { node.resetHighWaterMark() }
        let clientTime = ProcessFigures.ownProcessorTime()
        let nodeTime = cluster.processorTime
        let began = NIODeadline.now()
        let round = beginRound()
        let samples = try await withThrowingTaskGroup(of: Samples.self) { tasks in
            for client in clients { tasks.addTask { try await client.run(round, stopFlag: stopFlag) } }
            var samples: [Samples] = []
            for try await result in tasks { samples.append(result) }
            return samples
        }
        let elapsed = Double((NIODeadline.now() - began).nanoseconds) / 1e9
        let nodeSeconds = cluster.processorTime - nodeTime
        return LoadFigures(
            round: Samples.figures(
                samples, round: round, clientTime: ProcessFigures.ownProcessorTime() - clientTime,
                nodeTime: nodeSeconds),
            elapsed: elapsed, nodeSeconds: nodeSeconds,
            peaks: cluster.nodes.map { Double($0.memory.highWaterMark) },
            leader: cluster.nodes.firstIndex { $0 === leader }!)
    }
}
