/// Explains why a connection lacks a name.
extension ConnectionDefinitions {
    /// The reason why a definition is missing.
    struct Explanation {
        /// SQLite's message, followed by the reason.
        var message: String
        /// Whether the database needs the definition, so that another leader or a REINDEX can make it available.
        var isTemporary: Bool
    }

    /// Explains one of SQLite's messages, or returns `nil` if it is not about a definition.
    func explanation(of message: String) -> Explanation? {
        var message = message
        // The authorizer rejects the functions that SQLite cannot forget.
        if let range = message.firstRange(of: "not authorized to use function: ") {
            let key = DefinitionKey(.function, String(message[range.upperBound...]))
            guard self.hidden.union(self.removed ?? []).contains(key) else { return nil }
            message.replaceSubrange(range, with: "no such function: ")
        }
        guard let key = self.missingKey(in: message), let (reason, isTemporary) = self.reason(for: key) else {
            return nil
        }
        return Explanation(message: "\(message); \(reason)", isTemporary: isTemporary)
    }

    private func missingKey(in message: String) -> DefinitionKey? {
        if let key = DefinitionKey(missingIn: message) { return key }
        if let range = message.firstRange(of: "no such table: ") {
            let module = DefinitionKey(.module, String(message[range.upperBound...].trimmingPrefix("main.")))
            return self.own.withheld.contains(module) ? module : nil
        }
        // SQLite says only this if the primary key of a table without rowids lacks its collation.
        guard message == "no query solution" else { return nil }
        let keys = Set(self.records.flatMap { $0.keys(missingIn: self.own.record) }).union(self.removed ?? [])
        return keys.filter { $0.kind == .collation }.min()
    }

    private func reason(for key: DefinitionKey) -> (String, isTemporary: Bool)? {
        if self.own.withheld.contains(key) || self.own.marks[key] == true { return (ModuleMarks.reason, false) }
        let (recorded, version) = (self.records.last?.versions[key], self.own.record.versions[key])
        let (node, isOfSQLite) = (self.nodeName, Definitions.ofSQLite[key] != nil)
        let needed = recorded.flatMap { $0 == DefinitionRecord.unknown ? nil : $0 }
        let changed = "the database has changed its version of \(key); try again"
        guard let version else {
            guard recorded != nil else {
                if self.hidden.contains(key) { return (changed + ", in a new session", true) }
                return self.own.isEmpty ? nil : ("\(node) does not define it", false)
            }
            let version = needed.map { "version \($0) of " } ?? ""
            let advice = isOfSQLite && needed == nil ? "; add it, or use SQLite's own, and run REINDEX" : ""
            return ("the database depends on \(version)\(key), which \(node) lacks" + advice, true)
        }
        guard self.removed?.contains(key) == true else { return self.hidden.contains(key) ? (changed, true) : nil }
        guard let needed else {
            let problem =
                recorded == nil && isOfSQLite
                ? "the database depends on SQLite's own \(key.kind) \(key.name), but \(node) has version \(version)"
                : "the database was not checked with version \(version) of \(key), which \(node) has"
            return ("\(problem); run REINDEX to use that version", true)
        }
        guard needed != version else { return (changed, true) }
        let advice =
            "deploy version \(needed)" + (key.kind == .module ? "" : ", or run REINDEX to use version \(version)")
        return (
            "the database depends on version \(needed) of \(key), but \(node) has version \(version); \(advice)", true
        )
    }
}
