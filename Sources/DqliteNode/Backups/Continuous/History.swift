import DqliteProtocol

/// The objects of one cluster's continuous backup, as far as their names describe them.
struct History: Sendable {
    /// The name of a round.
    struct Round: Hashable, Comparable, Sendable {
        var term: UInt64
        var number: UInt64
        /// The term of the round before it, or zero.
        var previousTerm: UInt64
        var time: DqliteBackupTime

        var id: ID { ID(term: self.term, number: self.number) }

        static func < (left: Self, right: Self) -> Bool { (left.id, left.time) < (right.id, right.time) }
    }

    /// Identifies a round or a base.
    struct ID: Hashable, Comparable, Sendable {
        var term: UInt64
        var number: UInt64

        static func < (left: Self, right: Self) -> Bool { (left.term, left.number) < (right.term, right.number) }
    }

    static let prefix = "history-"

    let cluster: String
    /// The rounds from which the newest one descends, and that round, in order. A leader that was replaced can have
    /// stored others, which its successor has not seen.
    private(set) var rounds: [Round] = []
    private(set) var bases: Set<ID> = []
    /// Rounds with lower numbers are kept only for their pages. They are no longer moments that can be restored.
    private(set) var oldest: UInt64 = 0
    /// All objects, including parts and what failures have left behind.
    private(set) var objects: (rounds: [(String, ID)], bases: [(String, ID)], marks: [(String, UInt64)]) = ([], [], [])

    /// Ignores the names that do not belong to the cluster's backup.
    init(cluster: String, names: [String] = []) {
        self.cluster = cluster
        var all: [Round] = []
        for name in names.sorted() where name.hasPrefix(self.folder) {
            let path = name.utf8.split(separator: UInt8(ascii: "/"))
            guard path.count == 3 else { continue }
            let stem = path[2].prefix { $0 != UInt8(ascii: ".") }
            let fields = stem.split(separator: UInt8(ascii: "-")).map { Int64(Substring($0)).map(UInt64.init) }
            let (numbers, isWhole) = (fields.compactMap { $0 }, stem.count == path[2].count)
            switch (Substring(path[1]), numbers.count == fields.count ? numbers.count : 0) {
            case ("rounds", 4):
                let time = DqliteBackupTime(milliseconds: Int64(numbers[3]))
                let round = Round(term: numbers[0], number: numbers[1], previousTerm: numbers[2], time: time)
                self.objects.rounds.append((name, round.id))
                if isWhole { all.append(round) }
            case ("bases", 2):
                let id = ID(term: numbers[0], number: numbers[1])
                self.objects.bases.append((name, id))
                if isWhole { self.bases.insert(id) }
            case ("oldest", 1):
                self.objects.marks.append((name, numbers[0]))
                if isWhole { self.oldest = max(self.oldest, numbers[0]) }
            default: continue
            }
        }
        for round in all.sorted(by: >) {
            // If the predecessor of a round is missing, the line continues with an earlier one.
            let isEarlier = self.rounds.last.map { round.number < $0.number && round.term <= $0.previousTerm }
            if isEarlier ?? true { self.rounds.append(round) }
        }
        self.rounds.reverse()
    }

    var folder: String { Self.prefix + self.cluster + "/" }

    /// The rounds that can be restored, unless objects are damaged or missing.
    var moments: ArraySlice<Round> { self.rounds.drop { $0.number < self.oldest } }

    /// Returns the last moment before the first one after a time. Clocks differ, so times may be out of order.
    func moment(at time: DqliteBackupTime) -> Round? { self.moments.prefix { $0.time <= time }.last }

    /// Returns the position of the first round whose number is at least this one.
    private func position(of number: UInt64) -> Int {
        var (low, high) = (0, self.rounds.count)
        while low < high {
            let middle = (low + high) / 2
            if self.rounds[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    func round(numbered number: UInt64) -> Round? {
        self.rounds[self.position(of: number)...].first.flatMap { $0.number == number ? $0 : nil }
    }

    func round(_ id: ID) -> Round? { self.round(numbered: id.number).flatMap { $0.id == id ? $0 : nil } }

    /// Returns `false` if the base of a database in the newest round is missing, or a round that may have its pages.
    func hasObjects(of entry: BackupEntry) -> Bool {
        guard entry.fullCopy.id.map(self.bases.contains) ?? true else { return false }
        guard let last = entry.changes.id?.number, entry.changesSince <= last else { return true }
        return self.position(of: last + 1) - self.position(of: entry.changesSince) == last + 1 - entry.changesSince
    }

    func name(of round: Round) -> String {
        self.name(
            in: "rounds", [round.term, round.number, round.previousTerm, UInt64(max(0, round.time.milliseconds))])
    }

    func name(ofBase id: ID) -> String { self.name(in: "bases", [id.term, id.number]) }

    func name(ofMark number: UInt64) -> String { self.name(in: "oldest", [number]) }

    /// - Parameter part: The position of the part, from 0.
    static func name(ofPart part: Int, of object: String) -> String { "\(object).\(part + 1)" }

    private func name(in kind: String, _ numbers: [UInt64]) -> String {
        "\(self.folder)\(kind)/\(numbers.map { padded($0, to: 10) }.joined(separator: "-"))"
    }
}

extension BackupLink {
    init(_ id: History.ID, index: UInt64 = 0) { self.init(term: id.term, number: id.number, index: index) }

    /// The object, or `nil` if the link is empty.
    var id: History.ID? { self.number == 0 ? nil : History.ID(term: self.term, number: self.number) }
}

/// The reason why a stored object is of no use. Repeating the request would not help.
struct UnusableObject: Error, CustomStringConvertible {
    var description: String
}

extension DqliteBackupStorage {
    func history(of cluster: String) async throws -> History {
        History(cluster: cluster, names: try await self.list(prefix: History(cluster: cluster).folder))
    }

    /// Reads and verifies a round or a base.
    ///
    /// - Throws: ``UnusableObject`` if it is missing or damaged.
    func object(_ name: String, id: History.ID) async throws -> StoredObject {
        guard let bytes = try await self.get(name) else { throw UnusableObject(description: "\(name) is missing") }
        do throws(StoredObject.Failure) {
            let object = try StoredObject(bytes: bytes)
            if object.content.link.id == id { return object }
        } catch {
            if case .newer(let format) = error {
                throw DqliteNodeError(.backup, "\(name) has format \(format), which needs a newer version of dqlite")
            }
        }
        throw UnusableObject(description: "\(name) is damaged")
    }

    /// Reads and verifies a part.
    ///
    /// - Throws: ``UnusableObject`` if it is missing or damaged.
    func part(_ part: Int, of object: String, _ content: BackupObject) async throws -> [UInt8] {
        let name = History.name(ofPart: part, of: object)
        guard let bytes = try await self.get(name) else { throw UnusableObject(description: "\(name) is missing") }
        guard bytes.count == Int(content.pagesPerPart) * StoredObject.recordSize,
            StoredObject.checksum(of: bytes) == content.partChecksums[part]
        else { throw UnusableObject(description: "\(name) is damaged") }
        return bytes
    }
}
