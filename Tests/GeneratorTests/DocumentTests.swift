import DqliteProtocol
import DqliteWire
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import ProtocolGenerator

@Suite(.exclusive, .realTime("protoc")) struct DocumentTests {
    /// Returns the text of the protocol's documentation from a heading to the next one.
    private func section(_ heading: String) throws -> String {
        let sections = try DocumentationPage.read("docs/protocol.md").components(separatedBy: "\n#")
        return try #require(sections.first { $0.drop { $0 == "#" }.hasPrefix(" \(heading)\n") })
    }

    /// Returns the bytes of each example below a heading, and checks the offsets and the characters beside them.
    private func frames(_ heading: String) throws -> [[UInt8]] {
        var frames: [[UInt8]] = []
        let examples = DocumentationPage(text: try self.section(heading)).examples
        for line in examples.filter({ $0.code.hasPrefix("0000") }).flatMap({ $0.code.split(separator: "\n") }) {
            let (_, offset, digits, rest) = try #require(line.wholeMatch(of: /(\w{4})  ([\w ]+)(\|.*)/)).output
            let bytes = try digits.split(separator: " ").map { try #require(UInt8($0, radix: 16)) }
            if offset == "0000" { frames.append([]) }
            #expect(Int(offset, radix: 16) == frames.last?.count, "\(line)")
            let characters = bytes.map { (0x20...0x7e).contains($0) ? $0 : UInt8(ascii: ".") }
            #expect(rest.hasPrefix("|\(String(decoding: characters, as: UTF8.self))|"), "\(line)")
            frames[frames.count - 1] += bytes
        }
        return frames
    }

    private func frame(
        _ code: UInt8, _ body: any DqliteMessage, revision: UInt8 = 0
    ) throws -> [UInt8] {
        let bytes = try body.dqliteBytes(revision: revision)
        let header = FrameHeader(bodyWords: UInt32(bytes.count / 8), code: code, revision: revision)
        var frame = [UInt8](repeating: 0, count: FrameHeader.size)
        frame.withUnsafeMutableBytes { memory in
            var writer = WordWriter(memory)
            header.encode(into: &writer)
        }
        return frame + bytes
    }

    private func envelope(_ message: any ProtobufMessage) -> [UInt8] {
        let bytes = message.protobufBytes()
        precondition(bytes.count < 128)
        return [UInt8(bytes.count)] + bytes
    }

    @Test func dqliteExamplesMatchTheGeneratedCode() throws {
        #expect(
            try self.frames("Example in the dqlite encoding") == [
                self.frames("Opening a connection").first,
                self.frame(3, OpenRequest(name: "demo.db")),
                self.frame(4, DatabaseResponse()),
                self.frame(
                    8, ExecSQLRequest(sql: "INSERT INTO book VALUES (?, ?)", parameters: [.integer(7), .text("Dune")])),
                self.frame(6, ResultResponse(lastInsertRowID: 7, rowsAffected: 1)),
                self.frame(9, QuerySQLRequest(sql: "SELECT id, title FROM book")),
                self.frame(7, RowsResponse(columns: ["id", "title"], values: [.integer(7), .text("Dune")])),
                self.frame(9, QuerySQLRequest(sql: "SELECT x FROM none")),
                self.frame(0, FailureResponse(code: 1, message: "no such table: none")),
            ])
        let parameters: [Value] = [.integer(-1), .real(0.5), .text("eight ch"), .null]
        let exec = ExecRequest(statementID: 3, parameters: parameters)
        #expect(try self.frames("Parameters") == [self.frame(5, exec), self.frame(5, exec, revision: 1)])
        let rows = RowsResponse(
            columns: ["id", "name", "photo"],
            values: [.integer(1), .text("Ann"), .blob([0xff, 0xd8, 0xff]), .integer(2), .null, .null])
        #expect(try self.frames("Rows") == [self.frame(7, rows)])
    }

    @Test func protobufExamplesMatchTheGeneratedCode() throws {
        let insert = ExecSQLRequest(sql: "INSERT INTO book VALUES (?, ?)", parameters: [.integer(7), .text("Dune")])
        #expect(
            try self.frames("Example in the protobuf encoding") == [
                self.frames("Opening a connection").last,
                self.envelope(Request(requestID: 1, sessionID: 1, body: .open(OpenRequest(name: "demo.db")))),
                self.envelope(Request(requestID: 2, sessionID: 1, timeoutMilliseconds: 5000, body: .execSQL(insert))),
                self.envelope(Response(requestID: 1, body: .database(DatabaseResponse()))),
                self.envelope(
                    Response(requestID: 2, body: .result(ResultResponse(lastInsertRowID: 7, rowsAffected: 1)))),
                self.envelope(
                    Request(
                        requestID: 3, sessionID: 1, window: 65536,
                        body: .querySQL(QuerySQLRequest(sql: "SELECT x FROM none")))),
                self.envelope(
                    Response(requestID: 3, body: .failure(FailureResponse(code: 1, message: "no such table: none")))),
            ])
    }

    @Test func flowControlExampleIsConsistent() throws {
        let query = QuerySQLRequest(sql: "SELECT title FROM book")
        let firstRows = RowsResponse(columns: ["title"], values: [.text("Dune")], more: true)
        let lastRows = RowsResponse(values: [.text("A Wizard of Earthsea, 1968")])
        let first = self.envelope(Response(requestID: 4, body: .rows(firstRows)))
        let last = self.envelope(Response(requestID: 4, body: .rows(lastRows)))
        let expected = [
            self.envelope(Request(requestID: 4, sessionID: 1, window: 32, body: .querySQL(query))),
            first,
            self.envelope(Response(requestID: 4, body: .blocked(BlockedResponse(bytesNeeded: UInt64(last.count))))),
            self.envelope(Request(requestID: 5, body: .grant(GrantRequest(requestID: 4, bytes: 65536)))),
            last,
            self.envelope(Request(requestID: 6, body: .cancel(CancelRequest(requestID: 4)))),
        ]
        #expect(try self.frames("Flow control") == expected)
        #expect(last.count > 32 - first.count)
        let text = try self.section("Flow control")
        #expect(text.contains("sends a part of \(first.count) bytes, including its length prefix"))
        #expect(text.contains("needs \(last.count) bytes for the next part, but only \(32 - first.count) are left"))
    }

    @Test func prefacesMatchTheCode() throws {
        let source = try String(
            contentsOf: Checkout.root.appending(path: "Sources/DqliteFraming/Preface.swift"), encoding: .utf8
        ).replacing("_", with: "")
        let words = try self.frames("Opening a connection").map { bytes in
            bytes.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        }
        try #require(words.count == 3)
        #expect(source.contains("UInt64 = \(words[0])\n"))
        for word in words.dropFirst() { #expect(source.contains("UInt64 = 0x\(String(word, radix: 16))")) }
    }

    @Test func everyFailureCodeIsDocumented() throws {
        let code = try String(
            contentsOf: Checkout.root.appending(path: "Sources/DqliteProtocol/FailureCode.swift"), encoding: .utf8)
        let known = code.matches(of: /: UInt64 = (\d+)\n/).map { String($0.output.1) }
        let template = try String(contentsOf: Checkout.root.appending(path: "schema/protocol.md.in"), encoding: .utf8)
        let explained = template.matches(of: /\n\| (\d+) \|/).map { String($0.output.1) }
        #expect(!known.isEmpty)
        #expect(Set(known) == Set(explained))
    }

    @Test func unknownDirectiveIsAnError() throws {
        let document = Document(schema: try SchemaCopy().schema())
        let error = #expect(throws: SchemaErrors.self) {
            try document.text(template: "# Title\n\n{{types nothing}}\n", name: "protocol.md.in")
        }
        #expect(error?.description == "protocol.md.in:3:1: error: the schema has nothing for {{types nothing}}")
    }

    @Test func linksPointToHeadings() throws {
        let text = try String(contentsOf: Checkout.root.appending(path: "docs/protocol.md"), encoding: .utf8)
        let headings = text.split(separator: "\n").filter { $0.hasPrefix("#") }.map { line in
            line.drop { $0 == "#" || $0 == " " }.lowercased().replacing(" ", with: "-")
        }
        #expect(Set(headings).count == headings.count)
        for link in Set(text.matches(of: /\]\(#([^)]+)\)/).map { String($0.output.1) }) {
            #expect(headings.contains(link), "\(link)")
        }
    }
}
