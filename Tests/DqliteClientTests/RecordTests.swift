import DqliteProtocol
import Foundation
import TestTraits
import Testing

@testable import DqliteClient

private enum Genre: String, Codable { case fantasy }

private struct DecodableBook: DqliteRecord, Codable, Hashable {
    var firstPublished: Date
    var id: UUID
    var genre: Genre
    var title: String
    var pages: Int?
}

private struct Book: DqliteRecord, Hashable {
    var title: String
    var year: Int?

    init(title: String, year: Int?) {
        self.title = title
        self.year = year
    }

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.title = try row.decode()
        self.year = try row.decode()
    }
}

private func books(_ titles: [String], more: Bool = false) -> Response.Body {
    .rows(RowsResponse(columns: ["title", "year"], values: titles.flatMap { [.text($0), .null] }, more: more))
}

@Suite(.exclusive) struct RecordTests {
    @Test(arguments: bothEncodings)
    func recordDecodesColumnsInOrder(_ encoding: WireEncoding) throws {
        let response = RowsResponse(
            columns: ["title", "year", "title"],
            values: [.text("Earthsea"), .integer(1968), .null, .text("Ubik"), .null, .null, .null, .null, .null])
        let rows = try rows(response, in: encoding)
        #expect(try rows[0].decode(Book.self) == Book(title: "Earthsea", year: 1968))
        #expect(try rows[1].decode(Book.self) == Book(title: "Ubik", year: nil))
        let error = #expect(throws: DqliteDecodingError.self) {
            _ = try rows[2].decode(Book.self, file: "F.swift", line: 7)
        }
        #expect(error?.code == .unexpectedNull && error?.columnIndex == 0)
        #expect(error?.file == "F.swift" && error?.line == 7)
    }

    @Test(arguments: bothEncodings)
    func decodableRecordUsesColumnNames(_ encoding: WireEncoding) throws {
        let id = UUID()
        let names = ["title", "GENRE", "extra", "first_published", "id", "pages"]
        func row(_ genre: String, _ names: [String]) throws -> DqliteRow {
            let values: [Value] = [
                .text("Earthsea"), .text(genre), .null, .text("1968-01-01 00:00:00"), .text(id.uuidString), .null,
            ]
            return try #require(try rows(RowsResponse(columns: names, values: values), in: encoding).first)
        }
        let book = try row("fantasy", names).decode(DecodableBook.self)
        #expect(
            book
                == DecodableBook(
                    firstPublished: Date(timeIntervalSince1970: -63_158_400), id: id, genre: .fantasy,
                    title: "Earthsea", pages: nil))
        let badValue = #expect(throws: DqliteDecodingError.self) {
            _ = try row("western", names).decode(DecodableBook.self, file: "F.swift", line: 7)
        }
        #expect(badValue?.code == .outOfRange && badValue?.columnName == "GENRE" && badValue?.line == 7)
        let missing = #expect(throws: DqliteDecodingError.self) {
            _ = try row("fantasy", names.dropLast() + ["page_count"]).decode(DecodableBook.self)
        }
        #expect(missing?.code == .noSuchColumn && missing?.columnName == "pages")
    }

    @Test func recordWithTooManyPropertiesIsRejected() throws {
        let row = try #require(try rows(RowsResponse(columns: ["title"], values: [.text("Ubik")]), in: .protobuf).first)
        let error = #expect(throws: DqliteDecodingError.self) { _ = try row.decode(Book.self) }
        #expect(error?.code == .columnCountMismatch && error?.columnIndex == 1)
    }

    @Test(arguments: bothEncodings)
    func functionsForSingleRowsCheckRowCount(_ encoding: WireEncoding) async throws {
        for count in 0...3 {
            let test = try await TestConnection(encoding)
            let titles = (0..<count).map { "\($0)" }
            let connection = test.connection
            let one = Task { try await connection.record("SELECT 1", as: Book.self) }
            try await test.expect("SELECT 1", books(titles))
            let optional = Task { try await connection.optionalRecord("SELECT 2", as: Book.self) }
            try await test.expect("SELECT 2", books(titles))
            let value = Task { try await connection.value("SELECT 3", as: String.self) }
            try await test.expect("SELECT 3", books(titles))
            let optionalValue = Task { try await connection.optionalValue("SELECT 4", as: String.self) }
            try await test.expect("SELECT 4", books(titles))
            if count == 1 {
                #expect(try await one.value == Book(title: "0", year: nil))
                #expect(try await value.value == "0")
            } else {
                let code = count == 0 ? DqliteError.Code.noRow : .severalRows
                let error = await #expect(throws: DqliteError.self) { try await one.value }
                #expect(error?.code == code && error?.sql == "SELECT 1" && error?.outcome == .notCommitted)
                await #expect(throws: DqliteError.self) { try await value.value }
            }
            if count > 1 {
                let error = await #expect(throws: DqliteError.self) { try await optional.value }
                #expect(error?.code == .severalRows)
                await #expect(throws: DqliteError.self) { try await optionalValue.value }
            } else {
                #expect(try await optional.value?.title == titles.first)
                #expect(try await optionalValue.value == titles.first)
            }
        }
    }

    /// The client must read the remaining rows. If it canceled the statement instead, SQLite would roll back the whole
    /// transaction.
    @Test(arguments: bothEncodings)
    func writeWithTooManyRowsDoesNotEndTransaction(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        async let transaction: Void = test.connection.withTransaction { transaction in
            let error = await #expect(throws: DqliteError.self) {
                try await transaction.record("UPDATE book SET year = 1 RETURNING *", as: Book.self)
            }
            #expect(error?.code == .severalRows && error?.outcome == .unknown)
            try await transaction.execute("DELETE FROM book")
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        if encoding == .dqlite { try await test.expectRevisionCheck() }
        let update = try await test.next()
        try await test.respond(to: update, books(["a", "b", "c"], more: true))
        try await test.respond(to: update, books(["d"]))
        try await test.expect("DELETE FROM book", done)
        try await test.expect("COMMIT", done)
        try await transaction
    }

    @Test func errorInRowsOfCommittedWriteReportsCommit() async throws {
        let respond: @Sendable (FakeCluster, Int, FakeNode.Exchange) throws -> Void = { _, _, exchange in
            try exchange.respond(books(["a", "b"]))
        }
        try await FakeCluster.with(.protobuf, respond: respond) { cluster in
            try await cluster.client { client in
                let several = await #expect(throws: DqliteError.self) {
                    try await client.record("INSERT INTO book VALUES ('a'), ('b') RETURNING *", as: Book.self)
                }
                #expect(several?.code == .severalRows && several?.outcome == .committed)
                let mismatch = await #expect(throws: DqliteError.self) {
                    try await client.query("INSERT INTO book VALUES ('a') RETURNING *").decode(Int.self).collect()
                }
                #expect(mismatch?.code == .decoding && mismatch?.outcome == .committed)
                let read = await #expect(throws: DqliteError.self) {
                    try await client.query("SELECT title FROM book").decode(Int.self).collect()
                }
                #expect(read?.code == .decoding && read?.outcome == .notCommitted)
            }
        }
    }

    /// The SQL contains the word REPLACE, so the client cannot tell that the statement is read-only.
    @Test(arguments: [nil, true, false])
    func clientRepeatsStatementMarkedAsReadOnly(_ isReadOnly: Bool?) async throws {
        let sql = "PRAGMA table_info(book)"
        try await FakeCluster.with(
            .protobuf,
            respond: { cluster, node, exchange in
                guard node == 0 else { return try exchange.respond(books(["a"])) }
                cluster.elect(1)
                exchange.close()
            },
            { cluster in
                try await cluster.client { client in
                    let query = DqliteQuery(unsafeSQL: sql, isReadOnly: isReadOnly)
                    if isReadOnly == true {
                        let book = try await client.record(query, as: Book.self)
                        #expect(book.title == "a")
                    } else {
                        let error = await #expect(throws: DqliteError.self) {
                            try await client.record(query, as: Book.self)
                        }
                        #expect(error?.outcome == .unknown)
                    }
                }
            })
    }

    /// The SQL contains the word END, but does not commit.
    @Test func statementThatCannotCommitHasKnownOutcome() async throws {
        struct ClosureError: Error {}
        for isReadOnly in [nil, false] {
            let test = try await TestConnection(.protobuf)
            let update = DqliteQuery(
                unsafeSQL: "UPDATE book SET year = CASE year WHEN 1 THEN 2 END", isReadOnly: isReadOnly)
            let task = Task {
                try await test.connection.withTransaction { transaction in
                    try await transaction.execute(update)
                    throw ClosureError()
                }
            }
            try await test.expect("BEGIN IMMEDIATE", done)
            try await test.expect(update.sql, done)
            try await test.expect("ROLLBACK", done)
            await #expect(throws: ClosureError.self) { try await task.value }
        }
    }
}
