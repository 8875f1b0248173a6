#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension DqliteError: LocalizedError {
    /// The description, which `localizedDescription` returns too.
    public var errorDescription: String? { self.description }
}
