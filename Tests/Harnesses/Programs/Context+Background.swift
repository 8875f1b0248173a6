import Dqlite

/// Live queries, and work on the leader.
extension Context {
    /// Lets the witness write once a live query has begun, and waits for a result with that write.
    func observeWrite(computesParameter: Bool) async throws {
        guard self.instance.encoding == .protobuf else { return }
        let (id, mark) = (self.run.id, self.begin("the write for a live query", rows: 1))
        // Like the time of day, this parameter changes without any commit.
        let due = Shared(0)
        let (starts, start) = AsyncStream.makeStream(of: Void.self)
        let compute: @Sendable () async throws -> DqliteQuery = {
            let now = due.value
            // In some programs, the write comes between the parameter and its query.
            if now == 0, id % 3 == 2 {
                start.yield()
                try await self.perform(.work(.milliseconds(100)))
            }
            return Schema.count(run: id, mark: mark, due: now)
        }
        let observation =
            computesParameter
            ? self.instance.observe(computing: compute)
            : self.instance.observe(Schema.count(run: id, mark: mark, due: 1))
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                defer { start.finish() }
                try await self.call("a live query") {
                    for try await rows in observation {
                        if try rows.first?.decode(Int.self) == 1 { return self.run.count("liveQuery") }
                        start.yield()
                    }
                    self.require([.cancellation, .outage], for: "a live query ends")
                }
            }
            for await _ in starts { break }
            // Meanwhile, the live query usually begins its wait on the node.
            try await self.perform(.work(.milliseconds(50)))
            due.update { $0 = 1 }
            try await self.ofWitness.insert(.statement, rows: 1, violates: false, mark: mark)
            try await group.next()
        }
    }

    func performWhileLeading(_ steps: [Step]) async throws {
        let steps = steps.map(Step.ignore)
        guard let database = self.instance.database, database.status?.isServing == true,
            let changes = try? database.leadershipChanges()
        else { return try await self.perform(steps) }
        let (ends, end) = AsyncStream.makeStream(of: Void.self)
        let work: @Sendable () async throws -> Void = {
            try await self.perform(steps)
            self.run.count("whileLeading")
            end.finish()
        }
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask {
                try await self.call("whileLeading") { try await database.whileLeading(work) }
                self.require([.cancellation, .outage], for: "whileLeading returns")
            }
            group.addTask { for await _ in ends {} }
            group.addTask { for await leadership in changes where !leadership.isServing { break } }
            try await group.next()
        }
    }
}
