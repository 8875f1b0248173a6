/// Finds the comparisons in SQL, and applies ``ComparisonRules`` to them.
///
/// It parses only expressions, with SQLite's precedence, and copies everything else. A keyword that it does not know
/// counts as a name, which is harmless because no operator follows it.
struct ComparisonParser {
    /// The contents of a pair of parentheses, or the whole SQL.
    private struct Group {
        /// All of its SQL, with the parameters of the items.
        var whole = SQLExpression()
        /// The expressions that are not nested. In a query, these begin with its first result column.
        var items: [SQLExpression] = []
        /// The result columns of a query.
        var columns: [SQLExpression] = []
        var isQuery = false
        /// Whether the query combines the rows of several ones.
        var isCompound = false
    }

    /// The maximum number of nested parentheses and operators, which bounds the recursion.
    private static let maximumDepth = 200
    /// The keywords that begin a part of a statement.
    private static let clauses = words("select from where group having order limit on set values returning ;")
    /// The keywords that cannot begin an expression.
    private static let keywords = clauses.union(
        words(
            """
            all and as between by collate delete distinct else escape except in insert intersect into is isnull join \
            notnull or then union update using when with
            """))
    /// The functions whose result is one of their arguments, or a part of one.
    private static let selectingFunctions = words("coalesce ifnull iif json_each")
    static let numericFunctions = words(
        """
        abs avg ceil ceiling count exp floor instr julianday length ln log mod pow power random round sign sqrt sum \
        total trunc unixepoch
        """
    ).sorted()

    private static func words(_ text: String) -> Set<String> { Set(text.split(separator: " ").map(String.init)) }

    private let tokens: [ExpressionToken]
    private let types: [Int: SQLParameter]
    private let tables: JSONTables
    private var position = 0
    private var depth = 0
    /// The names that the SQL gives to computed values. A column may have the same name.
    private var aliases: [String: SQLValueKind] = [:]
    /// Those among the names that a common table gives to a bare column.
    private var renamed: Set<String> = []
    /// The names for the columns of the common table whose query is next.
    private var columnNames: [String]?
    private(set) var rules: ComparisonRules

    init(_ tokens: [ExpressionToken], _ types: [Int: SQLParameter], lacksSchema: Bool) {
        self.rules = ComparisonRules(lacksSchema: lacksSchema)
        self.tokens = tokens
        self.types = types
        self.tables = JSONTables(tokens, isName: Self.isName)
        if self.tables.hasJSONValues { self.aliases["value"] = .json }
    }

    mutating func parse() -> SQLExpression {
        let known = self.aliases.count
        let result = self.contents(isNested: false).whole
        guard self.aliases.count > known else { return result }
        // A name can occur before its definition.
        self.position = 0
        self.rules = ComparisonRules(lacksSchema: self.rules.lacksSchema)
        return self.contents(isNested: false).whole
    }

    // MARK: Tokens

    private var token: ExpressionToken? { self.position < self.tokens.count ? self.tokens[self.position] : nil }

    /// Returns the keyword or symbol at an offset, or an empty string if there is another token or none.
    private func peek(_ offset: Int = 0) -> String {
        guard self.position + offset < self.tokens.count else { return "" }
        let token = self.tokens[self.position + offset]
        return [.word, .symbol, .semicolon].contains(token.kind) ? token.key : ""
    }

    private static func isName(_ token: ExpressionToken) -> Bool {
        token.kind == .quotedName || token.kind == .word && !self.keywords.contains(token.key)
    }

    private var isAtName: Bool { self.token.map(Self.isName) ?? false }

    private mutating func take() -> SQLExpression {
        var result = SQLExpression()
        guard let token = self.token else { return result }
        self.position += 1
        guard let index = token.value else { return SQLExpression(stringLiteral: token.space + token.text) }
        result.pieces = [.sql(token.space), .value(index, .stored)]
        guard let type = self.types[index], type.meaning != .numberAsText,
            // An array is only text, unless SQLite takes it apart.
            type.shape == .value || self.position >= 3 && self.tokens[self.position - 3].key == "json_each"
        else { return result }
        result.parameters = [.init(piece: 1, index: index, type: type)]
        return result
    }

    /// Moves the next token to the end of an expression if it is the given one.
    @discardableResult
    private mutating func take(_ key: String, into expression: inout SQLExpression) -> Bool {
        guard self.peek() == key else { return false }
        expression.append(self.take())
        return true
    }

    // MARK: Statements

    private mutating func group() -> Group {
        var whole = self.take()
        let names = self.columnNames.take() ?? []
        var group = self.contents(isNested: true)
        for (name, column) in zip(names, group.columns) where column.kind == .json { self.aliases[name] = .json }
        for (name, column) in zip(names, group.columns) where column.kind == .column { self.renamed.insert(name) }
        whole.append(group.whole, isResult: true)
        self.take(")", into: &whole)
        group.whole = whole
        guard group.isQuery else { return group }
        // A query has the value of its first column. That can be an element of a parameter with a list.
        let isList = group.items.count == 2 && group.items[0].name == "value"
        if isList, group.items[1].name == "json_each" {
            group.whole.elements = []
        } else {
            group.whole.parameters.removeAll { $0.type.shape != .value }
        }
        group.whole.kind = group.items.first?.kind ?? .unknown
        if group.isCompound, group.whole.kind != .json { group.whole.kind = .unknown }
        return group
    }

    private mutating func contents(isNested: Bool) -> Group {
        var (group, clause) = (Group(), "")
        // The separator before the next item, if that is a result column.
        var separator: String?
        while self.token != nil, !isNested || self.peek() != ")" {
            let (start, key) = (self.position, self.peek())
            let item = self.expression()
            guard self.position == start else {
                group.whole.append(item, isResult: !group.isQuery || separator == "select" || item.name == "json_each")
                if separator.take() != nil { group.columns.append(item) }
                if isNested { group.items.append(item) }
                if clause == "select" { self.noteAlias(of: item) }
                continue
            }
            group.whole.append(self.take())
            if Self.clauses.contains(key) { clause = key }
            if key == "select", !group.isQuery {
                group.isQuery = true
                group.items = []
                group.whole.become(.unknown)
            }
            if key != "distinct", key != "all" {
                separator = clause == "select" && (key == "select" || key == ",") ? key : nil
            }
            if key == "union" { group.isCompound = true }
            if clause == "set", key == "set" || key == "," {
                // This `=` is an assignment.
                group.whole.append(self.operand())
                if !self.take("=", into: &group.whole) { self.take("==", into: &group.whole) }
            }
        }
        return group
    }

    private mutating func noteAlias(of item: SQLExpression) {
        let index = self.position + (self.peek() == "as" ? 1 : 0)
        guard index > self.position || self.isAtName, index < self.tokens.count else { return }
        let name = self.tokens[index].key
        guard ![.column, .settled, .cast].contains(item.kind) else { return }
        if self.aliases[name] != .json { self.aliases[name] = item.kind == .json ? .json : .unknown }
    }

    // MARK: Expressions

    /// The precedence of the next token as an operator after an operand, or 0 if it is none.
    private var precedence: Int {
        switch self.peek() {
        case "or": 1
        case "and": 2
        case "=", "==", "<>", "!=", "is", "in", "between", "like", "glob", "match", "regexp", "isnull", "notnull": 4
        case "not": ["in", "between", "like", "glob", "match", "regexp", "null"].contains(self.peek(1)) ? 4 : 0
        case "<", "<=", ">", ">=": 5
        case "escape": 6
        case "&", "|", "<<", ">>": 7
        case "+", "-": 8
        case "*", "/", "%": 9
        case "||", "->", "->>": 10
        case "collate": 11
        default: 0
        }
    }

    /// Parses an expression whose operators have a higher precedence than `minimum`. Takes no token if none begins.
    private mutating func expression(above minimum: Int = 0) -> SQLExpression {
        self.depth += 1
        defer { self.depth -= 1 }
        guard self.depth <= Self.maximumDepth else {
            self.rules.reject("the statement is nested too deeply to check its comparisons")
            self.position = self.tokens.count
            return SQLExpression()
        }
        var left = self.operand()
        while !left.pieces.isEmpty, case let precedence = self.precedence, precedence > minimum {
            if precedence == 4 {
                left = self.equality(after: left)
                continue
            }
            let (operation, sign) = (self.peek(), self.take())
            let right = operation == "collate" ? self.take() : self.expression(above: precedence)
            if precedence == 5, let changed = self.rules.order(left, operation, right) {
                left = changed
                continue
            }
            left.append(sign)
            left.append(right)
            switch operation {
            case "collate": break
            case "->>": left.become(.json, isSimple: left.isSimple && right.isSimple)
            case "->", "||": left.become(.unknown, isSimple: left.isSimple && right.isSimple)
            default: left.become(.number)
            }
        }
        return left
    }

    /// Parses an operator with the precedence of `=`, and its further operands.
    private mutating func equality(after left: SQLExpression) -> SQLExpression {
        var whole = left
        whole.become(.number)
        var isNegated = self.take("not", into: &whole)
        let operation = self.peek()
        whole.append(self.take())
        switch operation {
        case "null", "isnull", "notnull": return whole
        case "between":
            let lower = self.expression(above: 2)
            whole.append(lower)
            guard self.take("and", into: &whole) else { return whole }
            let upper = self.expression(above: 4)
            whole.append(upper)
            return self.rules.between(left, lower, upper, isNegated: isNegated) ?? whole
        case "in":
            guard self.peek() == "(" else { return whole }
            var list = self.group()
            whole.append(list.whole)
            if !list.isQuery, list.items.contains(where: { $0.kind == .json }) { list.whole.kind = .json }
            if !left.items.isEmpty, !list.isCompound, let row = self.rules.row(left.items, in: list.columns) {
                var changed: SQLExpression = "\(row) \(sql: isNegated ? "NOT IN" : "IN") "
                changed.append(list.whole)
                changed.kind = .number
                return changed
            }
            return self.rules.equality(left, isNegated ? "not in" : "in", list.whole, isNegated: isNegated) ?? whole
        case "is":
            isNegated = self.take("not", into: &whole)
            if self.take("distinct", into: &whole), self.take("from", into: &whole) { isNegated.toggle() }
        default: isNegated = operation == "<>" || operation == "!="
        }
        let right = self.expression(above: 4)
        whole.append(right)
        guard ["=", "==", "<>", "!=", "is"].contains(operation) else { return whole }
        let sign = operation == "is" && isNegated ? "is not" : operation
        return self.rules.equality(left, sign, right, isNegated: isNegated) ?? whole
    }

    private mutating func operand() -> SQLExpression {
        guard let token = self.token else { return SQLExpression() }
        switch (token.kind, self.peek()) {
        case (.number, _), (.string, _), (.blob, _), (.parameter, _), (_, "null"):
            var constant = self.take()
            constant.kind = token.kind == .number ? .number : token.kind == .word ? .settled : .unknown
            if let index = token.value, self.types[index]?.meaning == .numberAsText { constant.kind = .numberAsText }
            constant.isSimple = true
            return constant
        case (_, "not"), (_, "-"), (_, "~"), (_, "+"):
            var whole = self.take()
            let operand = self.expression(above: token.key == "not" ? 2 : 11)
            whole.append(operand, isResult: token.key == "+")
            whole.kind = token.key != "+" ? .number : operand.kind == .column ? .unknown : operand.kind
            (whole.isSimple, whole.name) = token.key == "+" ? (operand.isSimple, operand.name) : (false, nil)
            return whole
        case (_, "("):
            var group = self.group()
            guard !group.isQuery else { return group.whole }
            if group.items.count == 1 {
                group.whole.kind = group.items[0].kind
                group.whole.isSimple = group.items[0].isSimple
                group.whole.name = group.items[0].name
                group.whole.isBareColumn = group.items[0].isBareColumn
            } else {
                group.whole.become(.settled)
                group.whole.items = group.items
            }
            return group.whole
        case (_, "case"): return self.caseExpression()
        default:
            guard self.isAtName else { return SQLExpression() }
            return self.peek(1) == "(" ? self.call(token.key) : self.name(token)
        }
    }

    private mutating func name(_ first: ExpressionToken) -> SQLExpression {
        var parts = [first]
        self.position += 1
        while self.peek() == ".", self.position + 1 < self.tokens.count, self.tokens[self.position + 1].value == nil {
            parts.append(self.tokens[self.position + 1])
            self.position += 2
        }
        let (name, table) = (parts.removeLast(), parts.map { $0.text + "." }.joined())
        var whole = SQLExpression(stringLiteral: first.space + table + name.text)
        whole.kind = self.aliases[name.key] ?? .column
        whole.isSimple = true
        whole.name = name.key
        whole.isBareColumn = whole.kind == .column || self.renamed.contains(name.key)
        guard name.key == "value", let index = self.tables.source(at: self.position - 1, qualifier: parts.last?.key),
            let type = self.types[index], type.shape == .array, type.meaning != .day
        else { return whole }
        let stored: [SQLExpression.Piece] =
            type.meaning == .uuid
            ? [.sql(" lower(\(table)value)")] : [.sql(" ("), .value(index, .storedElements), .sql(" ->> \(table)key)")]
        whole.elements = [(0, index, .group(stored))]
        return whole
    }

    private mutating func call(_ function: String) -> SQLExpression {
        var whole = self.take()
        let (start, group) = (self.position, self.group())
        let arguments = group.isQuery ? [] : group.items
        whole.append(group.whole, isResult: !group.isQuery && Self.selectingFunctions.contains(function))
        // The first argument of `iif` is its condition.
        if function == "iif", let condition = arguments.first {
            whole.parameters.removeFirst(condition.parameters.count)
            whole.elements.removeFirst(condition.elements.count)
        }
        if self.peek() == "as", ["(", "not", "materialized"].contains(self.peek(1)) {
            // These are the columns of a common table.
            self.columnNames = arguments.compactMap(\.name)
            for name in self.columnNames ?? [] { self.aliases[name] = self.aliases[name] ?? .unknown }
        }
        if self.peek(1) == "(", self.take("filter", into: &whole) { whole.append(self.group().whole) }
        if self.take("over", into: &whole) { whole.append(self.peek() == "(" ? self.group().whole : self.take()) }
        switch function {
        case "cast":
            let type = self.tokens[start..<self.position].split { $0.key == "as" }.last?.map(\.key).joined() ?? ""
            whole.kind = ["char", "clob", "text", "blob"].contains { type.contains($0) } ? .settled : .cast
        case "json_each": whole.name = function
        case "json_extract", "jsonb_extract": whole.become(.json, isSimple: arguments.allSatisfy(\.isSimple))
        case "coalesce", "ifnull", "iif", "max", "min", "nullif":
            whole.kind = Array(function == "iif" ? arguments.dropFirst() : arguments[...]).commonKind
            return self.rules.call(function, arguments) ?? whole
        default: if Self.numericFunctions.contains(function) { whole.kind = .number }
        }
        return whole
    }

    /// Parses CASE. If it compares a value and one of these comparisons changes, all of them become conditions.
    private mutating func caseExpression() -> SQLExpression {
        var whole = self.take()
        var (searched, hasChanged, results) = (whole, false, [SQLExpression]())
        let base = self.expression()
        whole.append(base)
        while self.take("when", into: &whole) {
            let value = self.expression()
            var result = SQLExpression()
            for keyword in ["then", "else"] where self.take(keyword, into: &result) {
                results.append(self.expression())
                result.append(results[results.count - 1], isResult: true)
            }
            whole.append(value)
            whole.append(result, isResult: true)
            guard !base.pieces.isEmpty else { continue }
            let changed = self.rules.equality(base, "=", value)
            hasChanged = hasChanged || changed != nil
            searched.append(" WHEN ")
            searched.append(changed ?? "\(base) = \(value) ")
            searched.append(result, isResult: true)
        }
        if hasChanged { whole = searched }
        self.take("end", into: &whole)
        whole.kind = results.commonKind
        return whole
    }
}
