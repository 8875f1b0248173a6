/// A function or a collation as `queries.conf` declares it. The generator adds these to `Migrations.all`, so that a
/// program can compare them with its definitions.
public struct DqliteDeclaration: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case function(isInIndex: Bool)
        case aggregate, collation
    }

    package let kind: Kind
    package let name: String
    package let arguments: [String]
    package let result: String

    /// Declares a scalar function.
    ///
    /// - Parameters:
    ///   - name: The name in SQL.
    ///   - arguments: The type of each argument, as in `queries.conf`.
    ///   - result: The type of the result.
    ///   - isInIndex: Whether an index or a generated column calls the function.
    public static func function(
        _ name: String, _ arguments: [String], _ result: String, isInIndex: Bool = false
    ) -> DqliteDeclaration {
        DqliteDeclaration(kind: .function(isInIndex: isInIndex), name: name, arguments: arguments, result: result)
    }

    /// Declares an aggregate function.
    public static func aggregate(_ name: String, _ arguments: [String], _ result: String) -> DqliteDeclaration {
        DqliteDeclaration(kind: .aggregate, name: name, arguments: arguments, result: result)
    }

    /// Declares a collation.
    public static func collation(_ name: String) -> DqliteDeclaration {
        DqliteDeclaration(kind: .collation, name: name, arguments: [], result: "")
    }
}
