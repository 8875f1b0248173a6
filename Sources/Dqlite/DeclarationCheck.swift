package import DqliteClient
import DqliteEngine
package import DqliteNode

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension DqliteNode {
    /// Returns the ways in which the declarations of `queries.conf` disagree with the definitions of a running node.
    package func disagreements(with declarations: [DqliteDeclaration]) -> [String] {
        declarations.compactMap { declaration in
            let signature = "(\(declaration.arguments.joined(separator: ", "))) \(declaration.result)"
            let subject =
                declaration.kind == .collation ? "the collation \(declaration.name)" : declaration.name + signature
            return self.disagreement(with: declaration).map { "queries.conf declares \(subject), but \($0)" }
        }
    }

    private func disagreement(with declaration: DqliteDeclaration) -> String? {
        let (name, count) = (declaration.name, declaration.arguments.count)
        guard declaration.kind != .collation else {
            return self.definitions.has(DefinitionKey(.collation, name)) ? nil : "the program does not define it"
        }
        let overloads = self.functions.filter { $0.definition.key == DefinitionKey(.function, name) }
        guard let function = overloads.first(where: { $0.argumentTypes.count == count }) else {
            // Only its documentation has the types of a function in C.
            if self.definitions.hasFunction(name, argumentCount: count) { return nil }
            return overloads.first.map { "the program's function takes \(counted($0.argumentTypes.count, "argument"))" }
                ?? "the program does not define it"
        }
        switch (declaration.kind, function.definition.body) {
        case (.function(isInIndex: true), .scalar(_, isDeterministic: false, _)):
            return "the program's function lacks isDeterministic, which an index or a generated column needs"
        case (.function, .aggregate): return "the program defines an aggregate"
        case (.aggregate, .scalar): return "the program's function is no aggregate"
        default: break
        }
        for (position, (declared, type)) in zip(1..., zip(declaration.arguments, function.argumentTypes)) {
            guard let known = KnownType(type), !known.accepts(declared) else { continue }
            return "argument \(position) of the program's function is \(type)"
        }
        guard let known = KnownType(function.resultType), !known.isStored(as: declaration.result) else { return nil }
        return "the program's function returns \(function.resultType)"
    }
}

/// A type of the library. Only their own code knows how the types of a program are stored.
private struct KnownType {
    /// The storage classes that it decodes, beginning with the one in which it is stored.
    private let classes: [String]
    private let isOptional: Bool

    private static let all: [([Any.Type], [String])] = [
        (
            [
                Int.self, Int8.self, Int16.self, Int32.self, Int64.self, UInt.self, UInt8.self, UInt16.self,
                UInt32.self, UInt64.self, Bool.self,
            ], ["INTEGER"]
        ),
        ([Double.self, Float.self], ["REAL", "INTEGER"]), ([String.self, URL.self], ["TEXT"]),
        ([[UInt8].self, Data.self], ["BLOB"]), ([Date.self, Decimal.self], ["TEXT", "INTEGER", "REAL"]),
        ([UUID.self], ["TEXT", "BLOB"]),
    ]

    init?(_ type: Any.Type) {
        let wrapped = (type as? any OptionalType.Type)?.wrapped
        guard let (_, classes) = Self.all.first(where: { $0.0.contains { $0 == wrapped ?? type } }) else { return nil }
        self.classes = classes
        self.isOptional = wrapped != nil
    }

    /// Returns `true` if the function receives the values of a declared argument. Otherwise, NULL becomes its result.
    func accepts(_ declared: String) -> Bool {
        let name = String(declared.prefix { $0 != "?" })
        return (name == "ANY" || self.classes.contains(name)) && (self.isOptional || !declared.hasSuffix("?"))
    }

    /// Returns `true` if a declared result covers all values.
    func isStored(as declared: String) -> Bool {
        let name = declared.prefix { $0 != "?" }
        return (name == "ANY" || name == self.classes[0]) && (!self.isOptional || declared.hasSuffix("?"))
    }
}

private protocol OptionalType { static var wrapped: Any.Type { get } }

extension Optional: OptionalType {
    fileprivate static var wrapped: Any.Type { Wrapped.self }
}
