/// The rules for types and labels that the line `defaults:` in `queries.conf` selects.
///
/// A released case never changes, because programs compile against its results. Better rules need a new case.
enum Defaults: String, CaseIterable, Comparable {
    /// The rules of a folder without the line.
    case first = "1"
    case second = "2"
    /// Infers types and checks comparisons without the indexes, and leaves no comparison to the client.
    case third = "3"
    /// Gives each table one struct, and `DATE` the type `DqliteDay`. It infers the same as the third.
    case fourth = "4"
    /// Has the types of the fourth. Its functions have plain `throws`, and its code suits any settings of the target.
    case fifth = "5"

    static func < (left: Defaults, right: Defaults) -> Bool { left.rawValue < right.rawValue }
}
