/// A parameter whose stored form is text that SQLite does not compare correctly everywhere.
package struct SQLParameter: Hashable, Sendable {
    package enum Meaning: Sendable {
        case decimal, date, day, uuid
        /// A `String` with a number.
        case numberAsText
    }

    package enum Shape: Sendable {
        case value
        /// A JSON array with the stored forms of such values.
        case list
        /// A JSON array with the forms that such values have in JSON.
        case array
    }

    /// The ways in which adapted SQL takes a value.
    package enum Form: String, Sendable {
        case stored
        /// As in JSON: a decimal is a number, a date is a number of milliseconds, and a UUID is in uppercase.
        case json
        /// A decimal as a number, unless that would round it.
        case number
        /// A decimal as a number. The call fails if that would round it.
        case exactNumber
        /// An array with the stored forms of its elements.
        case storedElements
    }

    package var meaning: Meaning
    package var shape: Shape
    package var canBeNull = false
    /// The value with which SQLite compares the parameter, or `nil` if only the SQL can tell.
    package var meets: SQLValueKind?

    package init(_ meaning: Meaning, shape: Shape = .value) {
        self.meaning = meaning
        self.shape = shape
    }
}

/// The known kind of a value in a comparison.
package enum SQLValueKind: Sendable {
    /// A name that may be a column. If it is, SQLite converts a parameter to its type.
    case column
    /// NULL, or a value that compares correctly with the stored form of a parameter.
    case settled
    /// A number from CAST, which converts a parameter if that looks like a number.
    case cast
    /// Certainly a number.
    case number
    /// Certainly text, which is sorted byte by byte.
    case text
    /// A parameter that is a `String` with a number.
    case numberAsText
    /// A value from JSON.
    case json
    case unknown
}

/// SQL in which decimals, dates, and UUIDs compare as they do in Swift.
///
/// The result does not depend on their values, so the generator of queries can compute it at the build.
package struct AdaptedSQL {
    package enum Piece {
        case sql(String)
        /// The value with this index.
        case value(Int, SQLParameter.Form)
    }

    /// Gives each value one name. SQLite matches a term of ORDER BY with a result only if their parameters match.
    package struct Names {
        private var counts: [String: Int] = [:]
        private var used: Set<String> = []

        /// - Parameter source: Returns the same number for all indexes that stand for the same value.
        package init(in pieces: [Piece], source: (Int) -> Int = { $0 }) {
            for case .value(let index, let form) in pieces {
                self.counts[Self.name(source(index), form), default: 0] += 1
            }
        }

        private static func name(_ source: Int, _ form: SQLParameter.Form) -> String {
            ":_\(source + 1)" + (form == .stored ? "" : "_" + form.rawValue)
        }

        /// Returns the next placeholder for a value, and whether the value must be bound for it.
        package mutating func next(_ source: Int, _ form: SQLParameter.Form) -> (placeholder: String, isNew: Bool) {
            let name = Self.name(source, form)
            return self.counts[name] == 1 ? ("?", true) : (name, self.used.insert(name).inserted)
        }
    }

    /// The SQL, or `nil` if its comparisons are right as they are.
    package let pieces: [Piece]?
    /// Why the statement cannot be right, or `nil` if it can.
    package let problem: String?
    /// The number of values that the original SQL takes.
    package let valueCount: Int
    /// The indexes of the values whose comparisons have changed.
    package let adapted: Set<Int>
    /// The indexes of the decimals that are now less or greater than text by number, unlike in ORDER BY.
    package let orderedWithText: Set<Int>
    /// The indexes of the decimals in row values that stay less or greater than text as in ORDER BY.
    package let orderedAsText: Set<Int>

    /// - Parameters:
    ///   - parameters: The meanings of some values, by index.
    ///   - lacksSchema: Whether the caller does not know the types of the columns.
    package init(_ sql: String, parameters: [Int: SQLParameter], lacksSchema: Bool = false) {
        let (tokens, valueCount) = SQLText.withBytes(of: sql, ExpressionToken.all)
        var parser = ComparisonParser(tokens, parameters, lacksSchema: lacksSchema)
        let pieces = parser.parse().pieces
        self.pieces = parser.rules.hasChanged ? pieces.flatMap(\.flattened) : nil
        self.problem = parser.rules.problem
        self.valueCount = valueCount
        self.adapted = parser.rules.adapted
        self.orderedWithText = parser.rules.orderedWithText
        self.orderedAsText = parser.rules.orderedAsText
    }
}
