#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension Error {
    /// The description of a `LocalizedError`, which string interpolation ignores.
    package var localizedText: String? { (self as? any LocalizedError)?.errorDescription }
}
