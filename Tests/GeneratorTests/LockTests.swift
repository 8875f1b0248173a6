import TestTraits
import Testing

@testable import ProtocolGenerator

@Suite(.exclusive, .realTime("protoc")) struct LockTests {
    @Test func recordedSchemaRoundTrips() throws {
        let schema = try SchemaCopy(of: .fixture).schema()
        let text = Lock.text(of: schema)
        let lock = try LockReader.schema(from: text, name: "schema.lock")
        #expect(Lock.text(of: lock) == text)
        #expect(Compatibility.findings(lock: lock, schema: schema) == [])
        #expect(lock.messages.count == schema.messages.count)
        #expect(lock.enumerations.count == schema.enumerations.count)
    }

    @Test func linesContainTheNativeOptions() throws {
        let lines = Lock.text(of: try SchemaCopy(of: .fixture).schema()).split(separator: "\n")
        for line in [
            "message StatementResponse: response 5, revision 1",
            "message ServersResponse: response 3, revision 1, revision by request",
            "message LegacyServerResponse: response 1, legacy",
            "message AppendEntries: raft 1, slack 8",
            "message FramesCommand: command 2",
            "message RaftConfiguration: plain, padded",
            "message Request",
            "message CancelRequest: protobuf only",
            "    4 uint64 tail_offset: WORD, since 1",
            "    2 ServerRole role: WORD, trailing",
            "    6 uint32 page_size: SHORT, padding 2",
            "    7 repeated uint64 page_numbers: ARRAY, count page_count",
            "    1 fixed64 magic: WORD, constant 8535558744433258852",
            "    3 bytes text in kind: TEXT, text",
            "    10 CancelRequest cancel in body",
            "    reserved 6 to 8",
        ] {
            #expect(lines.contains(line[...]), "\(line)")
        }
    }

    @Test func movingATypeWithinItsFileDoesNotChangeTheLock() throws {
        let copy = try SchemaCopy(of: .fixture)
        let before = Lock.text(of: try copy.schema())
        let empty = """
            // Ends the session that `session_id` of the envelope names.
            message CloseSessionRequest {
              option (schema.native_message) = { protobuf_only: true, answers: "EmptyResponse", right: CONNECT };
            }


            """
        try copy.replace(empty, with: "", in: "envelope.proto")
        try copy.replace(
            "// A request from the client.\n", with: empty + "// A request from the client.\n", in: "envelope.proto")
        #expect(Lock.text(of: try copy.schema()) == before)
    }

    @Test(arguments: [
        "message", "    1 uint64", "    x uint64 name", "table Name", "message A: unknown", "    reserved 3 to 1",
    ])
    func malformedLockIsRejectedWithTheLineNumber(line: String) throws {
        let error = #expect(throws: SchemaErrors.self) {
            try LockReader.schema(from: "message Whole\n    1 uint64 name\n\(line)\n", name: "schema.lock")
        }
        #expect(error?.errors.first?.position.line == 3)
    }
}
