#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

// Commit 5f52dc9 had no conformances for `Decimal` and `URL`, so programs have written their own. Swift ignores such a
// second conformance with only a warning, and the program would then misread its data. Inside an extension, the names
// below hide the real types, so its `encode(into:)` and `decode(from:)` do not compile.

extension DqliteForm {
    /// The name of ``DqliteBindings`` inside an extension of `Decimal` or `URL`.
    public typealias Bindings = DqliteBindings
    /// The name of ``DqliteCell`` inside an extension of `Decimal` or `URL`.
    public typealias Cell = DqliteCell
}

extension Decimal {
    @available(
        *, unavailable,
        message: """
            Swift ignores your own conformance of Decimal. Move its code into a DqliteStoredForm, and use \
            DqliteStored. In other functions, write DqliteForm.Bindings.
            """
    )
    public typealias DqliteBindings = DqliteForm.Bindings

    @available(
        *, unavailable,
        message: """
            Swift ignores your own conformance of Decimal. Move its code into a DqliteStoredForm, and use \
            DqliteStored. In other functions, write DqliteForm.Cell.
            """
    )
    public typealias DqliteCell = DqliteForm.Cell
}

extension URL {
    @available(
        *, unavailable,
        message: """
            Swift ignores your own conformance of URL. Move its code into a DqliteStoredForm, and use \
            DqliteStored. In other functions, write DqliteForm.Bindings.
            """
    )
    public typealias DqliteBindings = DqliteForm.Bindings

    @available(
        *, unavailable,
        message: """
            Swift ignores your own conformance of URL. Move its code into a DqliteStoredForm, and use \
            DqliteStored. In other functions, write DqliteForm.Cell.
            """
    )
    public typealias DqliteCell = DqliteForm.Cell
}
