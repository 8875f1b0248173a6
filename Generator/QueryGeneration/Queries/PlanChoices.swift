/// The calls of a function whose plans the build checks: each order with each filter alone.
struct PlanChoices {
    struct Choice {
        /// The indexes of the optional parts that the call sends.
        var parts: Set<Int>
        /// The parameter that sets the filter, or `nil` if the call has none.
        var filter: String?
        /// The arguments that choose the order, such as `sort = 'due'`, or `nil` if the function has one order.
        var order: String?
        /// Whether the call omits all filters, so that it is meant to read the table from its start.
        var isUnfiltered = false
    }

    private typealias Arguments = [Int: ArgumentCondition.Argument]

    /// The most orders that the build checks for one statement.
    static let maximumOrders = 64

    private(set) var list: [Choice] = []
    /// Whether the function has more orders than the list.
    private(set) var isIncomplete = false
    private let function: QueryFunction

    init(_ function: QueryFunction) {
        self.function = function
        let parts = function.parts
        let filters = parts.indices.filter { parts[$0].kind == .filter }
        let terms = parts.indices.filter { parts[$0].kind != .filter && parts[$0].kind != .text }
        let orders = Self.orders(terms.flatMap { parts[$0].switches })
        self.isIncomplete = orders.count > Self.maximumOrders
        let sent = orders.prefix(Self.maximumOrders).map { arguments in
            terms.filter { parts[$0].switches.allSatisfy { arguments[$0.parameter].map($0.holds) == true } }
        }
        // The first terms of the orders in which each filter begins a page.
        let starts = filters.map { filter in Set(sent.compactMap(\.first)).filter { self.continues(filter, $0) } }
        for (arguments, chosen) in zip(orders, sent) {
            func holds(_ condition: ArgumentCondition) -> Bool? { arguments[condition.parameter].map(condition.holds) }
            let required = filters.filter { parts[$0].switches.allSatisfy { holds($0) == false } }
            var base = Choice(parts: Set(chosen + required), order: self.description(of: arguments))
            base.isUnfiltered = !filters.isEmpty && required.isEmpty
            if filters.isEmpty || !terms.isEmpty { self.list.append(base) }
            for (filter, start) in zip(filters, starts)
            where start.isEmpty || chosen.prefix(1).allSatisfy(start.contains) {
                let switches = parts[filter].switches
                guard let open = switches.first(where: { holds($0) == nil }),
                    !switches.contains(where: { holds($0) == true })
                else { continue }
                let name = function.parameters[open.parameter].name
                self.list.append(Choice(parts: base.parts.union([filter]), filter: name, order: base.order))
            }
        }
    }

    /// Returns the combinations of arguments that some conditions tell apart, up to one more than the limit.
    private static func orders(_ conditions: [ArgumentCondition]) -> [Arguments] {
        var orders: [(arguments: Arguments, hasFlag: Bool)] = [([:], false)]
        for (parameter, own) in Dictionary(grouping: conditions, by: \.parameter).sorted(by: { $0.key < $1.key }) {
            var values: [ArgumentCondition.Argument] = []
            for condition in own {
                let new: [ArgumentCondition.Argument] =
                    switch condition.test {
                    case .isNull: [.null, .other]
                    case .isTrue: [.flag(true), .flag(false)]
                    // Beside several texts, a value that chooses no term is hardly meant.
                    case .equals(let text): [.text(text)] + (condition.isNegated || Set(own).count == 1 ? [.other] : [])
                    }
                values += new.filter { !values.contains($0) }
            }
            // Flags such as `:byName` and `:byDate` are alternatives, and no index could serve two of them.
            let isAlternative = own.allSatisfy { $0.test == .isTrue && !$0.isNegated }
            let combined = orders.flatMap { order in
                values.compactMap { value -> (arguments: Arguments, hasFlag: Bool)? in
                    let isFlag = isAlternative && value == .flag(true)
                    guard !isFlag || !order.hasFlag else { return nil }
                    return (order.arguments.merging([parameter: value]) { $1 }, isFlag || order.hasFlag)
                }
            }
            orders = Array(combined.prefix(self.maximumOrders + 1))
        }
        return orders.map(\.arguments)
    }

    /// Returns `true` if a filter begins a page in the order of a term, as `(due, id) > (:due, :id)` does for `due`.
    /// Such a filter is not meant for the other orders.
    private func continues(_ filter: Int, _ term: Int) -> Bool {
        let words = [filter, term].map { part -> [String] in
            guard case .text(let text, _) = self.function.parts[part].pieces[0] else { return [] }
            let sql = SQLText(text)
            return sql.tokens.indices.map { sql.text($0).lowercased() }.filter { $0 != "(" && $0 != ")" }
        }
        let key = words[1].prefix { !["asc", "desc", "nulls", "collate"].contains($0) }
        return words[0].starts(with: key) && [",", "<", ">", "collate"].contains(words[0].dropFirst(key.count).first)
    }

    private func description(of arguments: Arguments) -> String? {
        let texts = arguments.sorted { $0.key < $1.key }.map { parameter, argument in
            let name = self.function.parameters[parameter].name
            return switch argument {
            case .null: "\(name) = NULL"
            case .flag(let flag): "\(name) = \(flag)"
            case .text(let text): "\(name) = \(String(decoding: text, as: UTF8.self).printable.enclosed(in: "'"))"
            case .other: "another value of \(name)"
            }
        }
        return texts.isEmpty ? nil : texts.joined(separator: " and ")
    }
}
