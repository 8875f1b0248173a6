public import DqliteNode

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

// DqliteNode itself does not depend on Foundation.
extension DqliteNodeError: LocalizedError {
    /// The description, which `localizedDescription` returns too.
    public var errorDescription: String? { self.description }
}
