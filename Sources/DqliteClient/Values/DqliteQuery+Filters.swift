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
}
