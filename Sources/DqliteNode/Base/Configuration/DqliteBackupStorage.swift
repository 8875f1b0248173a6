/// A place for the objects of a continuous backup. Implement it for a service that is neither a directory nor S3.
///
/// Names consist of `a-z0-9.-` and slashes. An object has at most 8 MiB of pages and a list of the databases. The node
/// repeats calls that throw, and logs their errors, so these must contain no key. Calls can overlap. They must end when
/// their task is canceled, and should end when they make no progress.
public protocol DqliteBackupStorage: Sendable {
    /// Stores an object durably. It must appear whole or not at all. If it exists, it has the same bytes.
    func put(_ name: String, bytes: [UInt8]) async throws
    /// Returns an object, or `nil` if it does not exist.
    func get(_ name: String) async throws -> [UInt8]?
    /// Returns those bytes of a range that an object has, or `nil` if it does not exist. The range is not empty.
    ///
    /// The default gets the whole object, so a restore also reads the pages of other databases.
    func get(_ name: String, range: Range<Int>) async throws -> [UInt8]?
    /// Returns the names that start with a prefix, in any order, including those of all objects whose `put` has ended.
    func list(prefix: String) async throws -> [String]
    /// Deletes an object. It is no error if it does not exist.
    func delete(_ name: String) async throws
}

extension DqliteBackupStorage {
    public func get(_ name: String, range: Range<Int>) async throws -> [UInt8]? {
        try await self.get(name).map { Array($0[range.clamped(to: $0.indices)]) }
    }
}
