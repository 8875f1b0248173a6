/// Follows cents through the calculations of a statement.
///
/// A sum of amounts is an amount. The unit of other numbers is known only to the author: `price / 2` is in cents, and
/// `price / 100` is probably not.
struct Amounts {
    private enum Unit: Equatable {
        case money
        /// The number depends on the cents of a column or a parameter, and needs an annotation.
        case unclear(Source)
    }

    private let statement: TracedStatement
    private var flow: DataFlow { self.statement.flow }
    /// The units of the parameters that meet cents, but do not have a type for them.
    private var parameters: [Int: Unit] = [:]

    /// Returns `nil` if the statement cannot contain cents.
    init?(_ statement: TracedStatement) {
        let types: [ValueType] = statement.function.parameters.map(\.type)
        guard statement.schema.hasCents || types.contains(where: \.isCents) else { return nil }
        self.statement = statement
        // The values in each group have the same unit.
        var groups: [[Source]] = statement.stores.map { [.column($0.column)] + $0.value.sortedSources }
        groups += self.flow.comparisons.map { $0.sides.flatMap(\.sortedSources) }
        groups += (self.flow.results + self.flow.calculations.flatMap(self.flow.operands(of:))).map(\.sortedSources)
        for group in groups {
            let terms: [Source] = self.flow.terms(of: group)
            guard let cents = self.cents(in: group) else { continue }
            // An amount beside a product says that the product is one too.
            let unit: Unit = self.unit(of: terms.filter { statement.type(of: $0) != nil }) ?? .unclear(cents)
            for term in terms where self.cents(in: [term]) == nil {
                for index in self.flow.inputs(of: [term]).compactMap(\.parameter) {
                    let parameter: QueryFunction.Parameter = statement.function.parameters[index]
                    let isFactor: Bool = term.parameter == nil
                    guard !parameter.isAnnotated, self.statement.isNumber(parameter.type),
                        !(isFactor && parameter.hasColumn),
                        self.parameters[index] != .money
                    else { continue }
                    self.parameters[index] = isFactor || parameter.hasColumn ? .unclear(cents) : unit
                }
            }
        }
    }

    /// The parameters that must become a `DqliteMoney`.
    var moneyParameters: Set<Int> { Set(self.parameters.filter { $0.value == .money }.keys) }

    /// Gives the results that are amounts their type.
    ///
    /// - Returns: A request for each missing annotation.
    func complete(_ function: inout QueryFunction) -> [Mistake] {
        let sql: SQLText = self.statement.query.sql
        var requests: [Mistake] = []
        func request(_ kind: String, _ name: String, _ type: ValueType, _ cents: Source, at offset: Int) {
            let isMoney: Bool = self.isMoney(cents)
            let message: String =
                "\(self.statement.name(of: cents)) contains cents, and the unit of \(name) is not known; write "
                + "\"-- \(kind): \(name) \(isMoney ? SwiftType.money.name : "Decimal cents")\" for an amount, or "
                + "\"-- \(kind): \(name) \(type.name)\" for the bare number"
            requests.append(Mistake(offset, message))
        }
        for (index, parameter) in function.parameters.enumerated()
        where !parameter.isAnnotated && self.statement.isNumber(parameter.type) {
            guard case .unclear(let cents)? = self.parameters[index] else { continue }
            // Nothing shows the type of a parameter that is multiplied by another one.
            let isUnknown: Bool = parameter.type.name == SwiftType.value.name
            let type =
                isUnknown
                ? ValueType(self.statement.schema.types.type(of: .integer), isOptional: false) : parameter.type
            request("param", parameter.name, type, cents, at: self.statement.offset(of: .parameter(index)))
        }
        for (index, column) in function.columns.enumerated()
        where !column.isAnnotated && self.statement.isNumber(column.type) {
            let value: Value = self.flow.results.dropFirst(index).first ?? Value()
            guard let unit = self.unit(of: value.sortedSources) else { continue }
            if let type = self.typeOfVirtualColumn(column) {
                if type.name == SwiftType.money.name { function.columns[index].type.name = type.name }
                if function.columns[index].type.name == type.name { continue }
            }
            if unit == .money, value.classes.notNull == .integer {
                let canBeNull: Bool =
                    column.type.isOptional || column.type.name == SwiftType.value.name && value.classes.canBeNull
                function.columns[index].type = ValueType(.money, isOptional: canBeNull)
            } else if case .unclear(let cents) = self.cents(in: value.sortedSources).map(Unit.unclear) ?? unit {
                request("column", column.name, column.type, cents, at: sql.offset(sql.firstName(column.name) ?? 0))
            }
        }
        return requests
    }

    /// Returns the type that a setting gives to a VIRTUAL column. The bytecode shows only its calculation.
    private func typeOfVirtualColumn(_ result: QueryFunction.Column) -> SwiftType? {
        guard result.hasDeclaredType else { return nil }
        return self.statement.schema.columns.first {
            !$0.isStored && ($0.isConfigured || $0.type.isCents) && SwiftName.variable($0.name) == result.key
                && self.statement.query.sql.firstName($0.table) != nil
        }?.type
    }

    private func isMoney(_ source: Source) -> Bool { self.statement.type(of: source)?.name == SwiftType.money.name }

    /// Returns a column or a parameter with cents on which the values depend.
    private func cents(in sources: [Source]) -> Source? {
        self.flow.inputs(of: sources).first { self.statement.type(of: $0)?.isCents == true }
    }

    /// Returns `nil` if the values do not depend on cents.
    private func unit(of sources: [Source]) -> Unit? {
        guard let cents = self.cents(in: sources) else { return nil }
        let isSum: Bool = self.flow.terms(of: sources).allSatisfy {
            self.isMoney($0) || $0.parameter != nil || self.flow.literal($0) != nil
        }
        return isSum && self.isMoney(cents) ? .money : .unclear(cents)
    }
}

extension DataFlow {
    /// The operations whose result has the unit of their operands.
    private static let keepingUnit: Set<String> = [
        "+", "-", "sum", "min", "max", "abs", "nullif", "first_value", "last_value", "nth_value",
    ]
    /// The operations whose result is not an amount in any unit.
    private static let withoutUnit: Set<String> = ["count", "sign", "length", "like", "glob", "instr"]

    /// Returns the operands that have the same unit as the values.
    func terms(of sources: [Source]) -> [Source] {
        self.leaves(of: sources) { Self.keepingUnit.contains(self.operation($0)) }
    }

    /// Returns the operands on which the unit of the values depends.
    func inputs(of sources: [Source]) -> [Source] {
        self.leaves(of: sources) { !Self.withoutUnit.contains(self.operation($0)) }
    }
}
