package import Dqlite

/// Runs programs one after another, and checks that everything that their callers were told is true.
package struct ProgramChecker: Sendable {
    /// The number of calls, and that of the errors for each cause that the programs have given.
    package private(set) var counts: [String: Int] = [:]
    private let instances: [Instance]
    private let witness: Instance
    private let report: @Sendable (Finding) -> Void
    private let firstID: Int
    private var runs: [ProgramRun] = []

    /// Opens the database of the programs on all instances.
    ///
    /// - Parameters:
    ///   - instances: Those with the protobuf encoding are also used with local reads.
    ///   - witness: A client with the protobuf encoding that shares no connection with the instances.
    ///   - firstID: The beginning of a range of numbers that no other checker of the cluster uses.
    package init(
        _ instances: [Instance], witness: DqliteClient, firstID: Int = 0, report: @escaping @Sendable (Finding) -> Void
    ) async throws {
        self.witness = try await Instance("the witness", witness, encoding: .protobuf).open(Schema.database)
        var opened: [Instance] = []
        for instance in instances { opened.append(try await instance.open(Schema.database)) }
        self.instances = opened + opened.filter { $0.encoding == .protobuf }.map(\.withLocalReads)
        (self.firstID, self.report) = (firstID, report)
    }

    /// Runs a program on the instance that a number selects.
    package mutating func check(_ program: Program, on number: UInt64) async {
        let instance = self.instances[Int(number % UInt64(self.instances.count))]
        guard await self.run(program, on: instance, self.report).hasTransferred else { return }
        // Otherwise, the next program would meet the former leader without a cause.
        for instance in self.instances + [self.witness] { _ = try? await instance.source.write { _ in } }
    }

    /// Requires that every kind of call succeeds on every instance, in the first run of its closure.
    ///
    /// - Parameter attempts: An idle client learns only from its calls which connections an earlier fault has broken.
    package mutating func checkEveryKindOfCall(attempts: Int = 1) async {
        for instance in self.instances {
            for attempt in 1...attempts {
                let hasFailed = Shared(false)
                await self.run(.tour(of: instance), on: instance) { [report] finding in
                    guard attempt < attempts, !finding.causes.isEmpty else { return report(finding) }
                    hasFailed.update { $0 = true }
                }
                guard hasFailed.value else { break }
                // After a failure of its member, a client reads on the leader for a second.
                try? await Task.sleep(for: .seconds(2))
            }
        }
    }

    /// Checks the rows of all programs again, because a write can still vanish or appear after its call.
    package func auditAll() async { for run in self.runs { await run.audit() } }

    @discardableResult
    private mutating func run(
        _ program: Program, on instance: Instance, _ report: @escaping @Sendable (Finding) -> Void
    ) async -> ProgramRun {
        let id = self.firstID + self.runs.count
        let run = ProgramRun(program, id: id, on: instance, witness: self.witness, receive: report)
        self.runs.append(run)
        await run.perform()
        await run.audit()
        self.counts.merge(run.counts.value, uniquingKeysWith: +)
        return run
    }
}
