#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension DqliteNodeError: LocalizedError {
    /// The description, which `localizedDescription` returns too.
    public var errorDescription: String? { self.description }
}
