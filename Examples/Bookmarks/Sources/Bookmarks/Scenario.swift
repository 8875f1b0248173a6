import DqliteClient
import Foundation

/// Calls the generated function of each statement, and checks the results.
struct Scenario: Sendable {
    struct WrongResult: Error {
        var line: Int
    }

    let database: DqliteClient

    func run(round: Int) async throws {
        let site = "https://example.com/\(round)"
        let now = Date()
        let id = try await self.addBookmarks(site, round, now)
        try await self.readBookmarks(site, id, now)
        try await self.useTags(site, id, round)
        try await self.useVisits(id, now)
        try await self.deleteBookmarks(site)
    }

    /// Checks that the rows of all rounds exist.
    func checkEverything(rounds: Int) async throws {
        for round in 1...rounds {
            try self.check(await self.database.hasBookmark(url: "https://example.com/\(round)/swift"))
        }
        let tags = try await self.database.countedTags(minimum: rounds).collect()
        try self.check(tags.map(\.tag) == ["language", "server"])
    }

    // MARK: Statements

    private func addBookmarks(_ site: String, _ round: Int, _ now: Date) async throws -> Int {
        try await self.database.write(repeatable: true) { database in
            try await database.importBookmarks([
                (url: "\(site)/sqlite", title: "SQLite \(round)", created: now),
                (url: "\(site)/raft", title: nil, created: now.addingTimeInterval(-100 * 86400)),
            ])
            if try await !database.hasBookmark(url: "\(site)/new") {
                try self.check(await database.addURL(url: "\(site)/new") > 0)
            }
            let bookmark = try await database.addBookmark(url: "\(site)/swift", title: "Swift", created: now)
            try self.check(bookmark.created == now && bookmark.state == .unread)
            try await database.setTitle(title: "Swift on servers \(round)", id: bookmark.id)
            try self.check(await database.setState(state: .read, id: bookmark.id) == 1)
            let archived = try await database.archiveOldBookmarks(before: now.addingTimeInterval(-86400)).collect()
            try self.check(archived.contains { $0.name == "\(site)/raft" })
            return bookmark.id
        }
    }

    private func readBookmarks(_ site: String, _ id: Int, _ now: Date) async throws {
        let bookmark = try await self.database.bookmark(id: id)
        try self.check(bookmark?.state == .read)
        let other = try await self.database.bookmarkID(url: "\(site)/raft")
        let both = try await self.database.bookmarks(ids: [id, other]).collect()
        try self.check(both.count == 2 && both.contains { $0.state == .archived })
        for try await recent in try await self.database.recentBookmarks(since: now.addingTimeInterval(-1)) {
            try self.check(recent.created > now.addingTimeInterval(-1))
        }
        try self.check(await self.database.newestBookmark()?.created != nil)
        let found = try await self.database.search(words: "swift AND servers", limit: 10).collect()
        try self.check(found.contains { $0.title?.hasPrefix("*Swift* on *servers*") ?? false })
    }

    private func useTags(_ site: String, _ id: Int, _ round: Int) async throws {
        let other = try await self.database.bookmarkID(url: "\(site)/sqlite")
        try await self.database.write(repeatable: true) { database in
            try await database.addTags([(bookmark: id, tag: "language"), (bookmark: id, tag: "backend")])
            try await database.renameTag(new: "server", old: "backend")
            try await database.copyTags(target: other, source: id)
        }
        try self.check(await self.database.tags(bookmark: id).collect() == ["language", "server"])
        try self.check(await self.database.bookmarksWithTag(tag: "server").collect().contains { $0.id == other })
        try self.check(await self.database.countedTags(minimum: round + 1).collect().count == 2)
        try self.check(await self.database.untagged().collect().contains("\(site)/raft"))
        try self.check(await self.database.relatedTags(tag: "server").collect() == ["language"])
        try self.check(await self.database.allWords().collect().contains { $0.kind == "title" })
    }

    private func useVisits(_ id: Int, _ now: Date) async throws {
        try await self.database.write(repeatable: true) { database in
            // An earlier attempt may have been committed although its response was lost. Delete its visits, because no
            // unique key prevents duplicates.
            try await database.deleteOldVisits(before: now.addingTimeInterval(86400))
            try await database.addVisit(bookmark: id, time: now.addingTimeInterval(-2 * 86400), seconds: 1.5)
            try await database.addVisit(bookmark: id, time: now, seconds: nil)
        }
        let summary = try await self.database.visitSummary()
        try self.check(summary == VisitSummaryRow(visits: 2, bookmarks: 1, average: 1.5, total: 1.5))
        try self.check(await self.database.lastVisits().collect().contains { $0.time == now && $0.seconds == 1.5 })
        let history = try await self.database.visitHistory(bookmark: id).collect()
        try self.check(history.map(\.number) == [1, 2] && history[0].days == nil)
        let days = try await self.database.visitsPerDay(first: now.addingTimeInterval(-2 * 86400), last: now).collect()
        try self.check(days.map(\.visits) == [1, 0, 1])
        try self.check(await self.database.visitsAsJSON().contains("\"seconds\":1.5"))
    }

    private func deleteBookmarks(_ site: String) async throws {
        try await self.database.write(repeatable: true) { database in
            let id = try await database.bookmarkID(url: "\(site)/sqlite")
            try self.check(await database.deleteBookmark(id: id) == 1)
            // Add the bookmark again, so that the transaction can be repeated.
            try await database.addBookmark(url: "\(site)/sqlite", title: nil, created: Date())
            try await database.deleteByURL(url: "\(site)/new")
        }
    }

    private func check(_ condition: Bool, line: Int = #line) throws(WrongResult) {
        if !condition { throw WrongResult(line: line) }
    }
}
