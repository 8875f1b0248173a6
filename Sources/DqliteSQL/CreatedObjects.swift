/// The indexes, triggers, and views that some scripts leave behind, with the statements that create them.
///
/// A new database runs the repeatable migrations last, so it has all of their objects. An upgraded one needs them again
/// if a later migration has dropped them, or their table.
package struct CreatedObjects {
    /// Identifies an object. Triggers can have the names of other objects.
    private struct Key: Hashable {
        var isTrigger: Bool
        var name: [UInt8]

        init(isTrigger: Bool = false, _ name: some Sequence<UInt8>) {
            self.isTrigger = isTrigger
            // SQLite ignores the case of ASCII letters, and only of these.
            self.name = name.map { (65...90).contains($0) ? $0 + 32 : $0 }
        }
    }

    private struct Object {
        var key: Key
        /// The table or view to which an index or a trigger belongs.
        var owner: Key?
        var script: Int
        var sql: String
    }

    private var objects: [Object] = []

    /// - Parameter scripts: The scripts, in the order in which they run.
    package init(by scripts: [String]) {
        for (index, script) in scripts.enumerated() {
            SQLText.withBytes(of: script) { sql in
                for statement in SQLStatements(sql) { self.read(statement, in: sql, script: index) }
            }
        }
    }

    package var isEmpty: Bool { self.objects.isEmpty }

    /// Returns the statements that create the objects which a database lacks, with the index of their script.
    ///
    /// - Parameter schema: The rows of `sqlite_schema`.
    package func missing(in schema: [(type: String, name: String)]) -> [(script: Int, sql: String)] {
        var existing = Set(schema.map { Key(isTrigger: $0.type == "trigger", $0.name.utf8) })
        var statements: [(script: Int, sql: String)] = []
        // An object without its table belongs to one that is temporary, or that the script has renamed.
        for object in self.objects where object.owner.map({ existing.contains($0) }) ?? true {
            if existing.insert(object.key).inserted { statements.append((object.script, object.sql)) }
        }
        return statements
    }

    private mutating func read(_ statement: SQLStatements.Statement, in sql: UnsafeRawBufferPointer, script: Int) {
        let start: Int = statement.first.range.lowerBound
        let creates: Bool = statement.first.isWord("CREATE", in: sql)
        guard creates || statement.first.isWord("DROP", in: sql) else { return }
        let all: [SQLToken] = SQLTokens(sql, from: start).prefix { $0.range.lowerBound < statement.end }
        var tokens: ArraySlice<SQLToken> = all.dropFirst()
        func take(_ words: StaticString...) -> Bool {
            guard tokens.count > words.count, zip(tokens, words).allSatisfy({ $0.isWord($1, in: sql) }) else {
                return false
            }
            tokens.removeFirst(words.count)
            return true
        }
        func takePart() -> [UInt8] {
            guard let token = tokens.popFirst() else { return [] }
            return token.kind == .word ? Array(sql[token.range]) : token.unquoted(in: sql)
        }
        /// Returns `nil` for a name in another schema than `main`.
        func takeName(isTrigger: Bool = false) -> Key? {
            let first: [UInt8] = takePart()
            guard tokens.first?.isSymbol(".", in: sql) == true else { return Key(isTrigger: isTrigger, first) }
            tokens.removeFirst()
            return Key(first) == Key("main".utf8) ? Key(isTrigger: isTrigger, takePart()) : nil
        }
        let isTrigger: Bool = take("TRIGGER")
        let hasOwner: Bool = isTrigger || take("INDEX") || take("UNIQUE", "INDEX")
        guard hasOwner || take("VIEW") || (!creates && take("TABLE")) else { return }
        _ = take("IF", "NOT", "EXISTS") || take("IF", "EXISTS")
        guard let key = takeName(isTrigger: isTrigger) else { return }
        guard creates else { return self.objects.removeAll { $0.key == key || $0.owner == key } }
        var object = Object(key: key, script: script, sql: String(decoding: sql[start..<statement.end], as: UTF8.self))
        if hasOwner {
            tokens = tokens.drop { !$0.isWord("ON", in: sql) }.dropFirst()
            guard let owner = takeName() else { return }
            object.owner = owner
        }
        self.objects.append(object)
    }
}
