import DqliteRaft
import Foundation
import Synchronization
import Testing

@testable import DqliteEngine
@testable import DqliteNode

extension DqliteNode {
    /// Returns the pages of a database with all committed changes. Unlike a dump, they include the free pages' content.
    func pages(of name: String) async throws -> Data {
        let member = try #require(self.member.withLock { $0 })
        try await member.membership.driver.catchUp()
        let engine = try #require(member.backup.data.engines.engine)
        var pages = Data()
        try engine.withSnapshot(of: DatabaseKey(name)) { try $0?.read { pages.append(contentsOf: $0) } }
        return pages
    }
}
