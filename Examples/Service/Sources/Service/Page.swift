import AsyncAlgorithms
import Dqlite
import Foundation
import Hummingbird
import ServiceLifecycle

/// Adds a page with the newest bookmarks, and the server-sent events that keep it current.
func addPage(to router: Router<BasicRequestContext>, _ database: DqliteDatabase, _ feed: Feed) {
    router.get("/") { _, _ in
        Response(
            status: .ok, headers: [.contentType: "text/html; charset=utf-8"],
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: PackageResources.index_html)))
    }
    router.get("events") { request, _ in
        // If this copy is cut off from the cluster, the feed throws, which closes the connection.
        let results = feed.changes(in: "bookmarks").map { _ in
            try await event(database.reading(.local).recentBookmarks(count: 20).collect())
        }
        // Pings let both sides notice a connection that has failed silently.
        let pings = AsyncTimerSequence.repeating(every: .seconds(5)).map { _ in "event: ping\ndata:\n\n" }
        let body = ResponseBody { writer in
            try await request.body.consumeWithCancellationOnInboundClose { _ in
                for try await text in merge(results, pings).cancelOnGracefulShutdown() {
                    try await writer.write(ByteBuffer(string: text))
                }
            }
            try await writer.finish(nil)
        }
        return Response(
            status: .ok, headers: [.contentType: "text/event-stream", .cacheControl: "no-store"], body: body)
    }
}

/// Returns a server-sent event. JSON escapes line breaks, so a bookmark cannot end the event.
private func event(_ bookmarks: [Bookmark]) throws -> String {
    let encoder = JSONEncoder()
    encoder.dateEncodingStrategy = .iso8601
    return "data: \(String(decoding: try encoder.encode(bookmarks), as: UTF8.self))\n\n"
}
