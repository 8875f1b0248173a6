import DqliteProtocol

/// One line of rounds in a folder of the continuous backup, and the objects of that folder, as their names describe
/// them.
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

    /// The name of the folder, without ``prefix``.
    let label: String
    /// The rounds of all lines in the folder, the newest first.
    private(set) var allRounds: [Round] = []
    /// The first round that tells this line from the others in its folder, or `nil` if the folder's name does that.
    var fork: Round?
    /// Whether a later leader of the same cluster has continued without the last rounds of this line.
    var isSuperseded = false
    /// The rounds from which the newest one descends, and that round, in order.
    private(set) var rounds: [Round] = []
    /// The number of parts of each base.
    private(set) var bases: [ID: Int] = [:]
    /// The rounds and the bases of which a part is missing.
    private(set) var lackParts: (rounds: Set<Round>, bases: Set<ID>) = ([], [])
    /// The numbers of the rounds in the line that lack a part, or that are not the one which their successor names.
    private var doubtful: [UInt64] = []
    /// Rounds with lower numbers are kept only for their pages. They are no longer moments that can be restored.
    private(set) var oldest: UInt64 = 0
    /// For each round that ends a hole: the time from which the backup may have lacked its changes.
    private(set) var holes: [ID: DqliteBackupTime] = [:]
    /// The terms of the leaders that have chosen this folder for the first round of the location.
    private(set) var claims: [UInt64] = []
    /// All objects, including parts and what failures have left behind.
    private(set) var objects: (rounds: [(String, ID)], bases: [(String, ID)], marks: [(String, UInt64)]) = ([], [], [])

    /// Selects the line with the highest term. Ignores the names that do not belong to the folder.
    init(label: String, names: [String] = []) {
        self.label = label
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
                self.allRounds.append(round)
            case ("bases", 2...3):
                let id = ID(term: numbers[0], number: numbers[1])
                self.objects.bases.append((name, id))
                if isWhole, numbers.count == 3 { self.bases[id] = Int(numbers[2]) }
            case ("holes", 3):
                let id = ID(term: numbers[0], number: numbers[1])
                self.objects.rounds.append((name, id))
                if isWhole { self.holes[id] = DqliteBackupTime(milliseconds: Int64(numbers[2])) }
            case ("claims", 1):
                self.objects.rounds.append((name, ID(term: numbers[0], number: 0)))
                if isWhole { self.claims.append(numbers[0]) }
            case ("oldest", 1):
                self.objects.marks.append((name, numbers[0]))
            default: continue
            }
        }
        self.allRounds.sort(by: >)
        let listed = Set(names)
        func lacksPart(_ name: String, _ count: Int) -> Bool {
            (0..<count).contains { !listed.contains(Self.name(ofPart: $0, of: name)) }
        }
        let rounds = self.allRounds.filter { $0.parts > 0 && lacksPart(self.name(of: $0), $0.parts) }
        let bases = self.bases.filter { lacksPart(self.name(ofBase: $0.key, parts: $0.value), $0.value) }
        self.lackParts = (Set(rounds), Set(bases.keys))
        if let newest = self.allRounds.first { self.follow(newest) }
    }

    /// Selects the line that ends with a round.
    ///
    /// - Parameter predecessors: The round before each round whose name fits several.
    mutating func follow(_ newest: Round, predecessors: [Round: Round] = [:]) {
        var line: [Round] = [newest]
        self.doubtful = []
        for round in self.allRounds {
            let later = line[line.count - 1]
            // If the predecessor of a round is missing, the line continues with an earlier one.
            guard round.number < later.number, round.term <= later.previousTerm, predecessors[later] ?? round == round
            else { continue }
            if round.number + 1 == later.number, round.term != later.previousTerm { self.doubtful.append(round.number) }
            line.append(round)
        }
        self.rounds = line.reversed()
        self.doubtful += line.filter(self.lackParts.rounds.contains).map(\.number)
        // A higher mark belongs to another line, and one with a period in its name is not complete.
        self.oldest = self.objects.marks.filter { $1 <= newest.number && !$0.contains(".") }.map(\.1).max() ?? 0
    }

    var folder: String { Self.prefix + self.label + "/" }

    /// The ID of the cluster, which has two parts.
    var cluster: String { self.label.split(separator: "-").prefix(2).joined(separator: "-") }

    /// The name with which an operator selects the line. It is never the ID of the cluster, which selects all of them.
    var name: String {
        self.label + (self.fork.map { "-\($0.time.milliseconds)" } ?? (self.label == self.cluster ? "-0" : ""))
    }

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

    func round(_ id: ID) -> Round? {
        // Before a gap in the numbers, the line may have a round of another leader, so search all rounds too.
        self.round(numbered: id.number).flatMap { $0.id == id ? $0 : nil } ?? self.allRounds.first { $0.id == id }
    }

    /// Returns `false` if the base of a database is missing, or a part of it.
    func hasBase(of entry: BackupEntry) -> Bool {
        entry.fullCopy.id.map { self.bases[$0] != nil && !self.lackParts.bases.contains($0) } ?? true
    }

    /// Returns `true` if all rounds are complete that may have pages of a database.
    func hasAllRounds(of entry: BackupEntry) -> Bool {
        guard let last = entry.changes.id?.number, entry.changesSince <= last else { return true }
        return self.position(of: last + 1) - self.position(of: entry.changesSince) == last + 1 - entry.changesSince
            && self.round(numbered: last)?.id == entry.changes.id
            && !self.doubtful.contains(where: (entry.changesSince...last).contains)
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

    func name(ofClaim term: UInt64) -> String { self.name(in: "claims", [term]) }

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

extension [History] {
    /// The history whose last round has the highest term.
    var newest: History? { self.max { $0.rounds[$0.rounds.count - 1] < $1.rounds[$1.rounds.count - 1] } }
}
