extension DqliteQuery {
    /// Returns `true` if SQLite would receive NULL for a value, as it does for `nil` and NaN.
    ///
    /// Generated functions call this to omit a filter such as `(:author IS NULL OR author = :author)`. A value that
    /// cannot be encoded is not NULL, so a statement that binds it still fails.
    public static func isNull(_ value: some DqliteEncodable) -> Bool {
        var bindings = DqliteBindings()
        bindings.append(value)
        guard bindings.problem == nil else { return false }
        if case .real(let number) = bindings.values[0] { return number.isNaN }
        return bindings.values[0] == .null
    }

    /// Returns the result of `value = 'text'` in SQLite, which compares bytes, or `nil` if the value is NULL.
    ///
    /// Generated functions call this to choose an order or a filter. The query does not bind the value, but it fails if
    /// the value cannot be encoded.
    public mutating func isArgument(_ value: some DqliteEncodable, equalTo text: String) -> Bool? {
        var bindings = DqliteBindings()
        bindings.append(value)
        if let reason = bindings.reason {
            self.bindings.note("in a condition: \(reason)", withData: bindings.problem.map { "in a condition: \($0)" })
            return nil
        }
        switch bindings.values[0] {
        case .text(let own): return own.utf8.elementsEqual(text.utf8)
        case .real(let number) where number.isNaN: return nil
        case .null: return nil
        default: return false
        }
    }
}
