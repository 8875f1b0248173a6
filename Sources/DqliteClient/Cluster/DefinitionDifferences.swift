import DqliteProtocol

/// Compares the functions, collations, and modules of each member with those that the databases need, and with those of
/// the other members.
struct DefinitionDifferences {
    /// The names of the databases that depend on each version of a definition.
    private var needs: [DefinitionVersion: [String]] = [:]
    /// The highest version that any member has, by the title of the definition.
    private var newest: [String: UInt64] = [:]

    init(of members: [NodeReport], _ databases: [DatabaseReport]) {
        for database in databases {
            for definition in database.definitions { self.needs[definition, default: []].append(database.name) }
        }
        for definition in members.flatMap(\.definitions) {
            self.newest[definition.title] = max(definition.version, self.newest[definition.title] ?? 0)
        }
    }

    func warnings(about member: NodeReport) -> [String] {
        let own = Dictionary(member.definitions.map { ($0.title, $0.version) }, uniquingKeysWith: max)
        var (warnings, named) = ([String](), Set<String>())
        for (needed, names) in self.needs.sorted(by: { ($0.key.title, $0.key.version) < ($1.key.title, $1.key.version) }
        )
        where own[needed.title] != needed.version {
            let users =
                names.count == 1
                ? "the database \(names[0].debugDescription) needs"
                : "the database \(names[0].debugDescription) and \(names.count - 1) more need"
            let state =
                own[needed.title].map { "it has version \($0) of \(needed.title)" } ?? "it lacks \(needed.title)"
            let version = needed.version == 0 ? "it, and a REINDEX with it" : "version \(needed.version)"
            warnings.append("\(state), but \(users) \(version)")
            named.insert(needed.title)
        }
        let others = self.newest.filter { own[$0.key] != $0.value && !named.contains($0.key) }.keys.sorted()
        guard !others.isEmpty else { return warnings }
        // An extension can have hundreds of functions.
        let list = others.prefix(3).joined(separator: ", ") + (others.count > 3 ? ", and \(others.count - 3) more" : "")
        return warnings + ["it lacks \(list) in the version that another member has"]
    }
}

extension DefinitionVersion {
    /// A text such as "the function fold".
    var title: String { "the \(self.kind) \(self.name)" }
}
