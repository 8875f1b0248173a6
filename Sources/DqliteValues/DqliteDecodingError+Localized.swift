#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension DqliteDecodingError: LocalizedError {
    /// The description, which `localizedDescription` returns too.
    public var errorDescription: String? { self.description }
}
