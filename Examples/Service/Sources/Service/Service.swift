// A web service that stores bookmarks in a replicated database inside its own process.
//
// Without settings, it runs alone and keeps its data in `data`. To run three copies, set `DQLITE_MEMBERS`,
// `DQLITE_ADDRESS`, `DQLITE_DATA`, and `PORT` for each, as `copies.py` does.

import Dqlite
import Foundation
import Hummingbird

@main struct Service {
    static func main() async {
        DqliteDatabase.prepareProcess()
        // An imported SQLite file already has the table of the first migration.
        let migrations = Migrations.all.assumingApplied(through: "0001_create_bookmark")
        let database = DqliteDatabase("bookmarks", configuration: .environment(), migrations: migrations)
        let port = ProcessInfo.processInfo.environment["PORT"] ?? "8080"
        guard let port = UInt16(port) else { fail("PORT must be a number up to 65535, not \"\(port)\"") }
        let feed = Feed(database)
        var app = Application(
            router: routes(database, feed), configuration: .init(address: .hostname("127.0.0.1", port: Int(port))))
        app.addServices(database, feed)
        app.beforeServerStarts { try await database.waitUntilReady() }
        do { try await app.runService() } catch { fail("\(error)") }
    }

    static func fail(_ message: String) -> Never {
        FileHandle.standardError.write(Data("error: \(message)\n".utf8))
        exit(1)
    }
}

extension Bookmark: ResponseEncodable {}

enum BookmarkOrder: String, DqliteCodable { case newest, url }

func routes(_ database: DqliteDatabase, _ feed: Feed) -> Router<BasicRequestContext> {
    let router = Router()
    router.add(middleware: ReadTokenCookie(database: database))
    addPage(to: router, database, feed)
    router.get("health") { _, _ -> HTTPResponse.Status in await database.isReady ? .ok : .serviceUnavailable }
    router.get("leading") { _, _ in "\(database.status?.isServing ?? false)" }
    // Reads this copy's own data, which lags by at most a second and has the client's own writes.
    router.get("bookmarks") { request, _ in
        let local = database.reading(.local(after: ReadTokenCookie.token(of: request)))
        func parameter<Value>(_ name: String, _ parse: (String) -> Value?) throws -> Value? {
            guard let text = request.uri.queryParameters.get(name) else { return nil }
            guard let value = parse(text) else { throw HTTPError(.badRequest) }
            return value
        }
        return try await local.findBookmarks(
            url: parameter("url") { $0 }, before: parameter("before") { try? Date($0, strategy: .iso8601) },
            id: parameter("id") { Int($0) }, after: parameter("after") { $0 },
            sort: parameter("sort", BookmarkOrder.init) ?? .newest
        ).collect()
    }
    router.get("bookmarks/:id") { _, context in
        let id = try context.parameters.require("id", as: Int.self)
        guard let bookmark = try await database.bookmark(id: id) else { throw HTTPError(.notFound) }
        return bookmark
    }
    router.post("bookmarks") { request, context in
        let new = try await request.decode(as: Bookmark.self, context: context)
        do throws {
            try await database.insertBookmark(id: new.id, url: new.url, created: new.created)
        } catch let error as DqliteError where error.isUniqueViolation {
            throw HTTPError(.conflict)
        }
        return HTTPResponse.Status.created
    }
    // Replaces a bookmark, or adds it.
    router.put("bookmarks/:id") { request, context in
        let new = try await request.decode(as: Bookmark.self, context: context)
        let id = try context.parameters.require("id", as: Int.self)
        guard new.id == id else { throw HTTPError(.badRequest) }
        try await database.upsert(new)
        return HTTPResponse.Status.ok
    }
    return router
}
