/// A way in which a statement that SQLite accepts can return or store wrong values. The raw value is its name in
/// `-- accept:`.
enum StatementFinding: String {
    /// The generator cannot analyze the statement. See ``AnalysisFailures``.
    case analysis
    /// The findings of ``ValueChecks``.
    case form, fraction, null, `enum`, order
    /// A comparison that cannot depend on its values, or that no form of a parameter makes right.
    case comparison
    /// Decimals are sorted as text.
    case decimal
    /// A decimal is computed as a REAL.
    case digits
    /// A `json_object` lacks a key of its struct or changes a value, or a join could omit or repeat rows.
    case children
    /// SQLite reads a name in double quotes as a string.
    case quoted
    /// `:lastid` can return 0, or a rowid that is not the key.
    case lastid
    /// RETURNING lacks a change that a trigger makes.
    case returning
    /// A subquery in `-- values: many` does not see the earlier rows.
    case subquery
    /// SQLite counts no changed rows for a view.
    case changes
    /// SQLite reads an invisible character as a letter.
    case invisible
    /// A large call with `-- values: many` can fail. This is only a warning.
    case rows
}
