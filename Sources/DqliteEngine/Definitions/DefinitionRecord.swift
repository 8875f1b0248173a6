package import DqliteProtocol
internal import DqliteWire

/// The name of a function, a collation, or a module for virtual tables.
package struct DefinitionKey: Hashable, Comparable, Sendable, CustomStringConvertible {
    package enum Kind: String, Sendable { case function, collation, module }

    package let kind: Kind
    package let name: String

    /// SQLite ignores the case of ASCII letters, and only of these.
    package init(_ kind: Kind, _ name: String) {
        self.kind = kind
        self.name = String(decoding: name.utf8.map { (65...90).contains($0) ? $0 + 32 : $0 }, as: UTF8.self)
    }

    /// Creates the key of the missing definition that one of SQLite's messages names, if it is such a message.
    package init?(missingIn message: String) {
        let errors: [(prefix: String, kind: Kind)] = [
            ("no such function: ", .function), ("unknown function: ", .function),
            ("no such collation sequence: ", .collation), ("no such module: ", .module),
        ]
        for (prefix, kind) in errors {
            guard let range = message.firstRange(of: prefix) else { continue }
            let name = message[range.upperBound...]
            self.init(kind, String(name.hasSuffix("()") ? name.dropLast(2) : name))
            return
        }
        return nil
    }

    package var description: String { "the \(self.kind.rawValue) \(self.name.replacingControls(with: " "))" }

    package static func < (left: Self, right: Self) -> Bool {
        (left.kind.rawValue, left.name) < (right.kind.rawValue, right.name)
    }
}

/// The versions of the definitions on which the schema of a database depends (rule 67), or of those that a node has.
package struct DefinitionRecord: Hashable, Sendable {
    /// The version of a definition that a file needed, but that was not at hand when the file was imported.
    package static let unknown: UInt64 = 0

    package var versions: [DefinitionKey: UInt64] = [:]
    /// The version of SQLite that the computed indexes fit, or `nil` if there are none or it is not known.
    var indexes: IndexRecord?

    package init() {}

    /// Decodes a record. Entries and checkpoint records have checksums, so the bytes are intact.
    package init(_ bytes: [UInt8]) {
        guard !bytes.isEmpty else { return }
        let list = bytes.withUnsafeBytes { bytes -> DefinitionList? in
            var reader = ProtobufReader(bytes, message: DefinitionList.messageName)
            return try? DefinitionList(protobuf: &reader)
        }
        for item in list?.definitions ?? [] {
            guard let kind = DefinitionKey.Kind(rawValue: item.kind) else { continue }
            self.versions[DefinitionKey(kind, item.name)] = item.version
        }
        self.indexes = IndexRecord(in: list?.definitions ?? [])
    }

    package var bytes: [UInt8] {
        let list = self.list + (self.indexes?.list ?? [])
        return list.isEmpty ? [] : DefinitionList(definitions: list).protobufBytes()
    }

    /// The record after an entry that has none. See ``IndexRecord``.
    var withoutIndexes: DefinitionRecord {
        var record = self
        record.indexes = nil
        return record
    }

    package var list: [DefinitionVersion] {
        self.versions.sorted { $0.key < $1.key }.map { key, version in
            DefinitionVersion(kind: key.kind.rawValue, name: key.name, version: version)
        }
    }

    /// Returns the definitions that the other record has in no version, in order.
    package func keys(missingIn other: DefinitionRecord) -> [DefinitionKey] {
        self.versions.keys.filter { other.versions[$0] == nil }.sorted()
    }
}
