import DqliteProtocol

extension DqliteBackupReader {
    /// Reads every object that a moment needs, and puts the databases of the newest moment together. Writes nothing.
    ///
    /// - Returns: The reasons why moments or databases cannot be restored, or none if the backup is intact.
    public func check() async throws -> [String] {
        try await self.check(attempts: 3) { try await $0.checkObjects() + $0.checkNewestDatabases() }
    }

    /// Puts the databases of the newest moment together, and compares them with their digests. Writes nothing.
    ///
    /// It downloads what ``restoreAll(at:to:)`` would, so it suits a schedule. Unlike ``check()``, it does not notice
    /// damage that affects only earlier moments.
    ///
    /// - Returns: The reasons why databases cannot be restored, or none if the newest moment is intact.
    public func checkNewest() async throws -> [String] {
        try await self.check(attempts: 3) { try await $0.checkNewestDatabases() }
    }

    private func check(attempts: Int, _ find: (Self) async throws -> [String]) async throws -> [String] {
        let problems = try await find(self)
        guard !problems.isEmpty, attempts > 1 else { return problems }
        // A leader may have deleted expired objects since the listing.
        let history = try await self.storage.histories(of: self.cluster).first { $0.name == self.historyName }
        guard let history, history.oldest > self.history.oldest else { return problems }
        var current = Self(self.storage, history)
        current.work = self.work
        return try await current.check(attempts: attempts - 1, find)
    }

    private func checkObjects() async throws -> [String] {
        let history = self.history
        var (problems, bases, hasExpiredRounds) = ([String](), Set<History.ID>(), false)
        // The oldest objects come first, because they expire next.
        for round in history.moments {
            self.work.report("Checking restore point \(round.number)")
            let content = try await self.read(history.name(of: round), id: round.id, &problems)
            let entries: [BackupEntry] = (content?.databases ?? []).filter { $0.incompleteSince == 0 }
            // Later moments need no other expired rounds than the first one.
            if content != nil, !exchange(&hasExpiredRounds, with: true) {
                let chains = try await self.storage.chains(of: entries, in: history)
                for id in chains.rounds.sorted() where id.number < history.moments.first?.number ?? 0 {
                    if let round = history.round(id) {
                        _ = try await self.read(history.name(of: round), id: id, &problems)
                    } else {
                        problems.append("round \(id.number) is missing")
                    }
                }
            }
            for entry in entries {
                guard let id = entry.fullCopy.id, bases.insert(id).inserted else { continue }
                if let parts = history.bases[id] {
                    _ = try await self.read(history.name(ofBase: id, parts: parts), id: id, &problems)
                } else {
                    problems.append("\(history.name(ofMissing: id, in: "bases")) is missing")
                }
            }
        }
        return problems + self.gaps.map { "the restore points after \($0.after) and before \($0.before) are missing" }
    }

    /// Verifies an object and its parts. Returns `nil` if the object itself is of no use.
    private func read(_ name: String, id: History.ID, _ problems: inout [String]) async throws -> BackupObject? {
        var content: BackupObject?
        do {
            let object = try await self.storage.object(name, id: id)
            content = object.content
            for (part, blocks) in Dictionary(grouping: object.blocks, by: \.part).sorted(by: { $0.key < $1.key }) {
                let isPart: Bool = part < object.content.partChecksums.count
                let source: String = isPart ? History.name(ofPart: part, of: name) : name
                let bytes: [UInt8] = isPart ? try await self.storage.part(part, of: name, object) : object.rest ?? []
                let isIntact: Bool = try await blocking {
                    try blocks.allSatisfy { try $0.records(in: bytes) != nil }
                }
                if !isIntact { throw UnusableObject(description: "\(source) is damaged") }
            }
        } catch let error as UnusableObject {
            problems.append(error.description)
        }
        return content
    }

    private func checkNewestDatabases() async throws -> [String] {
        guard let round = self.history.moments.last else { return [] }
        self.work.report("Checking the newest databases")
        let databases: [BackupEntry]
        do {
            databases = try await self.storage.start(of: self.history.name(of: round), id: round.id).content.databases
        } catch let error as UnusableObject {
            return ["the newest restore point cannot be restored: \(error)"]
        }
        let targets = databases.map { Assembly.Target($0, file: nil) }
        try await Assembly(storage: self.storage, history: self.history, targets: targets).run()
        return targets.compactMap { target in
            target.failure.map {
                "the newest restore point cannot restore \(target.entry.name.debugDescription): \($0.reason)"
            }
        }
    }
}
