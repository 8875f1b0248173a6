public import Foundation

extension DqliteServerStoreError: LocalizedError {
    /// The description, which `localizedDescription` returns too.
    public var errorDescription: String? { self.description }
}
