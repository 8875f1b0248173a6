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
        let needs = self.needs.sorted { ($0.key.title, $0.key.version) < ($1.key.title, $1.key.version) }
        for (needed, names) in needs where own[needed.title] != needed.version {
            let users =
                names.count == 1
                ? "the database \(names[0].debugDescription) needs"
                : "the database \(names[0].debugDescription) and \(names.count - 1) more need"
            let warning =
                switch (own[needed.title], needed.version) {
                case (nil, 0): "it lacks \(needed.title), which \(users); add it, and run REINDEX"
                case (_, 0): "\(users) a REINDEX to use \(needed.title)"
                case (nil, let version): "it lacks \(needed.title), but \(users) version \(version)"
                case (let had?, let version):
                    "it has version \(had) of \(needed.title), but \(users) version \(version)"
                }
            warnings.append(warning)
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
