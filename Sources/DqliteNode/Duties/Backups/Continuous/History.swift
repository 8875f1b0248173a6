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
        var parts = 0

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
    /// The number of parts of each base.
    private(set) var bases: [ID: Int] = [:]
    /// The numbers of the rounds, and the bases, of which a part is missing.
    private var lackParts: (rounds: [UInt64], bases: Set<ID>) = ([], [])
    /// Rounds with lower numbers are kept only for their pages. They are no longer moments that can be restored.
    private(set) var oldest: UInt64 = 0
    /// For each round that ends a hole: the time from which the backup may have lacked its changes.
    private(set) var holes: [ID: DqliteBackupTime] = [:]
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
            // The name of a part lacks the last field.
            switch (Substring(path[1]), numbers.count == fields.count ? numbers.count : 0) {
            case ("rounds", 4...5):
                let time = DqliteBackupTime(milliseconds: Int64(numbers[3]))
                var round = Round(term: numbers[0], number: numbers[1], previousTerm: numbers[2], time: time)
                self.objects.rounds.append((name, round.id))
                guard isWhole, numbers.count == 5 else { continue }
                round.parts = Int(numbers[4])
                all.append(round)
            case ("bases", 2...3):
                let id = ID(term: numbers[0], number: numbers[1])
                self.objects.bases.append((name, id))
                if isWhole, numbers.count == 3 { self.bases[id] = Int(numbers[2]) }
            case ("holes", 3):
                let id = ID(term: numbers[0], number: numbers[1])
                self.objects.rounds.append((name, id))
                if isWhole { self.holes[id] = DqliteBackupTime(milliseconds: Int64(numbers[2])) }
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
        let listed = Set(names)
        func lacksPart(_ name: String, _ count: Int) -> Bool {
            (0..<count).contains { !listed.contains(Self.name(ofPart: $0, of: name)) }
        }
        let rounds = self.rounds.filter { $0.parts > 0 && lacksPart(self.name(of: $0), $0.parts) }
        let bases = self.bases.filter { lacksPart(self.name(ofBase: $0.key, parts: $0.value), $0.value) }
        self.lackParts = (rounds.map(\.number), Set(bases.keys))
    }

    var folder: String { Self.prefix + self.cluster + "/" }

    /// The rounds that can be restored, unless objects are damaged or missing.
    var moments: ArraySlice<Round> { self.rounds.drop { $0.number < self.oldest } }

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

    /// Returns `false` if the base of a database is missing, or a round that may have its pages, or a part of them.
    func hasObjects(of entry: BackupEntry) -> Bool {
        if let base = entry.fullCopy.id, self.bases[base] == nil || self.lackParts.bases.contains(base) { return false }
        guard let last = entry.changes.id?.number, entry.changesSince <= last else { return true }
        return self.position(of: last + 1) - self.position(of: entry.changesSince) == last + 1 - entry.changesSince
            && !self.lackParts.rounds.contains(where: (entry.changesSince...last).contains)
    }

    func name(of round: Round) -> String {
        let time = UInt64(max(0, round.time.milliseconds))
        return self.name(in: "rounds", [round.term, round.number, round.previousTerm, time]) + "-\(round.parts)"
    }

    func name(ofBase id: ID, parts: Int) -> String { self.name(in: "bases", [id.term, id.number]) + "-\(parts)" }

    /// Returns a name for messages about an object that is not listed.
    func name(ofMissing id: ID, in kind: String) -> String { self.name(in: kind, [id.term, id.number]) + "-…" }

    func name(ofHoleBefore id: ID, since: DqliteBackupTime) -> String {
        self.name(in: "holes", [id.term, id.number, UInt64(max(0, since.milliseconds))])
    }

    func name(ofMark number: UInt64) -> String { self.name(in: "oldest", [number]) }

    /// Returns the name of a part, which does not depend on the number of parts in the name of its object.
    ///
    /// - Parameter part: The position of the part, from 0.
    static func name(ofPart part: Int, of object: String) -> String {
        "\(object[..<(object.lastIndex(of: "-") ?? object.endIndex)]).\(part + 1)"
    }

    private func name(in kind: String, _ numbers: [UInt64]) -> String {
        "\(self.folder)\(kind)/\(numbers.map { padded($0, to: 10) }.joined(separator: "-"))"
    }
}

extension BackupLink {
    init(_ id: History.ID, index: UInt64 = 0) { self.init(term: id.term, number: id.number, index: index) }

    /// The object, or `nil` if the link is empty.
    var id: History.ID? { self.number == 0 ? nil : History.ID(term: self.term, number: self.number) }
}
