import Foundation
import TestTraits
import Testing

@testable import ProtocolGenerator

/// Tests that each error in a schema has the right position and says what to do.
@Suite(.exclusive, .realTime("protoc")) struct SchemaErrorTests {
    /// Returns the source of a message `M` with a comment and the given fields.
    private static func message(_ fields: String, _ option: String = "") -> String {
        "// A message.\nmessage M {\(option)\n\(fields)\n}"
    }

    private static func request(_ options: String) -> String {
        "// A.\nmessage ARequest {\noption (schema.native_message) = { \(options) };\n}\n"
            + "// R.\nmessage Request {\n// B.\noneof body {\nARequest a = 300;\n}\n}"
    }

    private static let numbered = "// A number.\nuint64 a = 1 "

    struct Mistake: Sendable, CustomTestStringConvertible {
        var name: String
        var schema: String
        var error: String
        var testDescription: String { self.name }

        init(_ name: String, _ schema: String, _ error: String) {
            self.name = name
            self.schema = schema
            self.error = error
        }
    }

    @Test(arguments: Self.names + Self.features + Self.forms + Self.places + Self.frames + Self.ends + Self.encodings)
    func errorIsReported(_ mistake: Mistake) throws {
        #expect(try SchemaFixture(mistake.schema).errors().contains("schema/dqlite/test.proto:\(mistake.error)"))
    }

    static let names = [
        Mistake(
            "no comment on a message", "message M {}",
            "6:9: error: M has no comment above it; add one for the documentation"),
        Mistake(
            "no comment on a field", "// A message.\nmessage M {\n  uint64 a = 1;\n}",
            "8:10: error: M.a has no comment above it; add one for the documentation"),
        Mistake(
            "no comment on an enumeration value", "// E.\nenum E {\n  E_A = 0;\n}",
            "8:3: error: E_A has no comment above it; add one for the documentation"),
        Mistake(
            "a missing prefix", "// E.\nenum RaftRole {\n  // A.\n  VOTER = 0;\n}",
            "9:3: error: VOTER must begin with RAFT_ROLE_"),
        Mistake(
            "fields with the same Swift name",
            Self.message("// A.\nuint64 a_ms = 1;\n// B.\nuint64 a_milliseconds = 2;"),
            "11:8: error: a_milliseconds and a_ms have the same Swift name, aMilliseconds"),
        Mistake(
            "a reserved type name", "// A message.\nmessage Array {}",
            "7:9: error: the name Array is already used in Swift"),
        Mistake(
            "a reserved member name", Self.message("// A.\nuint64 hash = 1;"),
            "9:8: error: the name hash is already used in Swift"),
        Mistake(
            "an invalid type name", "// A message.\nmessage my_message {}",
            "7:9: error: my_message is not a valid type name; write it like ExecSQLRequest"),
        Mistake(
            "an invalid field name", Self.message("// A.\nuint64 Name = 1;"),
            "9:8: error: Name is not a valid field name; write it like database_id"),
        Mistake(
            "a field name that protobuf-c reserves", Self.message("// A.\nuint64 base = 1;"),
            "9:8: error: C code cannot have a field named base; use another name"),
        Mistake(
            "a name that protobuf-c uses for the number of elements",
            Self.message("// A.\nrepeated uint64 items = 1;\n// B.\nuint64 n_items = 2;"),
            "11:8: error: n_items is already used in C, because M contains items; use another name"),
        Mistake(
            "a name that protobuf-c uses for the case of a oneof",
            Self.message("// O.\noneof body {\nM2 a = 1;\n}\n// B.\nuint64 body_case = 2;") + "\n// B.\nmessage M2 {}",
            "13:8: error: body_case is already used in C, because M contains body; use another name"),
    ]

    /// Fields that cannot be trailing, and an enumeration value that is too large for its field.
    static let ends = [
        Mistake(
            "a trailing field of a plain structure",
            Self.message("\(Self.numbered)[(schema.native) = { form: WORD, trailing: true }];"),
            "9:15: error: a field of a plain structure cannot be trailing, because the data after the structure would "
                + "be read as a"
        ),
        Mistake(
            "a trailing field before slack",
            Self.message(
                "\(Self.numbered)[(schema.native) = { form: WORD, trailing: true }];",
                "option (schema.native_message) = { raft: 1, slack: 8 };"),
            "9:15: error: a field before slack cannot be trailing, because the slack would be read as a"),
        Mistake(
            "a trailing field before padding",
            Self.message(
                "\(Self.numbered)[(schema.native) = { form: WORD, trailing: true }];",
                "option (schema.native_message) = { raft: 1, padded: true };"),
            "9:15: error: a field before padding cannot be trailing, because the padding would be read as a"),
        Mistake(
            "an enumeration value that is too large for a field",
            Self.message("// A.\nE a = 1 [(schema.native) = { form: BYTE }];")
                + "\n// E.\nenum E {\n// A.\nE_A = 0;\n// B.\nE_B = 256;\n}",
            "16:1: error: E_B is 256, which does not fit in M.a, a BYTE"),
    ]

    static let features = [
        Mistake(
            "optional in the dqlite encoding",
            Self.message("// A.\noptional uint64 a = 1 [(schema.native) = { form: WORD }];"),
            "9:24: error: the dqlite encoding has no `optional`; use `trailing` or `since`"),
        Mistake(
            "a map", Self.message("// A.\nmap<string, string> a = 1;"),
            "9:1: error: maps are not supported; use a repeated message with a key and a value"),
        Mistake(
            "a float in the dqlite encoding", Self.message("// A.\nfloat a = 1 [(schema.native) = { form: HALF }];"),
            "9:14: error: the dqlite encoding has no form for float"),
        Mistake(
            "a nested type that hides another", Self.message("// I.\nmessage M {}"),
            "9:9: error: in Swift, M.M would hide M; use another name"),
        Mistake(
            "a oneof that hides a type of Swift", Self.message("// O.\noneof any {\n// A.\nbool a = 1;\n}"),
            "9:7: error: in Swift, any would hide Any; use another name"),
        Mistake(
            "a macro of C", Self.message("// A.\nint32 errno = 1;"),
            "9:7: error: C code cannot have a field named errno; use another name"),
        Mistake(
            "a type with the name of a oneof in C",
            Self.message("// I.\nmessage KindCase {}\n// O.\noneof kind {\n// A.\nbool a = 1;\n}"),
            "9:9: error: another type has the same name in C, which ignores case; use another name"),
        Mistake(
            "a write for everyone", Self.request("protobuf_only: true, writes: true, right: CONNECT"),
            "8:1: error: a request that writes needs the right WRITE, or READ with `needs_database`"),
        Mistake(
            "a request without a right", Self.request("protobuf_only: true"),
            "8:1: error: say who may send ARequest, for example with `right: ADMINISTER`"),
        Mistake(
            "a right without its database", Self.request("protobuf_only: true, right: WRITE, database: \"name\""),
            "8:1: error: the right applies to a database, so `database` must name a string of the request"),
        Mistake("a service", "service S {}", "6:1: error: services are not supported"),
        Mistake(
            "a message that contains itself", Self.message("// A.\nM a = 1;"), "9:1: error: M contains itself through a"
        ),
        Mistake(
            "repeated numbers that are not packed", Self.message("// A.\nrepeated uint64 a = 1 [packed = false];"),
            "9:24: error: repeated numbers are always packed; remove the option"),
    ]

    static let forms = [
        Mistake(
            "TEXT for a number", Self.message("\(Self.numbered)[(schema.native) = { form: TEXT }];"),
            "9:15: error: TEXT is for string and for bytes with the option `text`; a is uint64"),
        Mistake(
            "WORD for a string", Self.message("// A.\nstring a = 1 [(schema.native) = { form: WORD }];"),
            "9:15: error: WORD is for 64-bit integers, unsigned integers, enumerations, bool, and double; a is string"
        ),
        Mistake(
            "COUNTED for a single value", Self.message("\(Self.numbered)[(schema.native) = { form: COUNTED }];"),
            "9:15: error: COUNTED is for repeated fields"),
        Mistake(
            "WORD for a repeated field",
            Self.message("// A.\nrepeated uint64 a = 1 [(schema.native) = { form: WORD }];"),
            "9:24: error: WORD is for single values; a is repeated"),
        Mistake(
            "an array without a count",
            Self.message("// A.\nrepeated uint64 a = 1 [(schema.native) = { form: ARRAY }];"),
            "9:24: error: a is an ARRAY; set `count` to the field that contains the number of elements"),
        Mistake(
            "an array with a missing count field",
            Self.message("// A.\nrepeated uint64 a = 1 [(schema.native) = { form: ARRAY, count: \"n\" }];"),
            "9:24: error: the count of a, n, is not a native field of the message"),
        Mistake(
            "an array before its count",
            Self.message(
                """
                // A.
                repeated uint64 a = 1 [(schema.native) = { form: ARRAY, count: "n" }];
                // N.
                uint64 n = 2 [(schema.native) = { form: WORD }];
                """),
            "9:24: error: the count of a, n, must be before it"),
        Mistake(
            "an array whose count is a string",
            Self.message(
                """
                // N.
                string n = 1 [(schema.native) = { form: TEXT }];
                // A.
                repeated uint64 a = 2 [(schema.native) = { form: ARRAY, count: "n" }];
                """),
            "11:24: error: the count of a, n, must be a uint32 or uint64 without a constant"),
        Mistake(
            "a constant string", Self.message("// A.\nstring a = 1 [(schema.native) = { form: TEXT, constant: 1 }];"),
            "9:15: error: a constant must be a uint32, uint64, or fixed64 in WORD, HALF, SHORT, or BYTE"),
        Mistake(
            "a constant that is too large",
            Self.message("\(Self.numbered)[(schema.native) = { form: BYTE, constant: 256 }];"),
            "9:15: error: the constant 256 does not fit in 8 bits"),
        Mistake(
            "rows without columns",
            Self.message("// A.\nrepeated uint64 a = 1 [(schema.native) = { form: ROWS }];"),
            "9:24: error: ROWS must be between the COUNTED column names and ROWS_END"),
    ]

    static let places = [
        Mistake(
            "a field after a trailing field",
            Self.message(
                """
                \(Self.numbered)[(schema.native) = { form: WORD, trailing: true }];
                // B.
                uint64 b = 2 [(schema.native) = { form: WORD }];
                """),
            "11:15: error: b follows a, which is trailing, so it must be trailing too"),
        Mistake(
            "a native field after a field without a native form",
            Self.message("\(Self.numbered);\n// B.\nuint64 b = 2 [(schema.native) = { form: WORD }];"),
            "11:8: error: b has a native form but follows a, which has none; put native fields first"),
        Mistake(
            "a revision that does not exist",
            "// A message.\nmessage MRequest {\n  option (schema.native_message) = { request: 0 };\n"
                + "  \(Self.numbered)[(schema.native) = { form: WORD, since: 1 }];\n}",
            "10:15: error: a exists since revision 1, but the highest revision of MRequest is 0"),
        Mistake(
            "a field after REST",
            Self.message(
                """
                // A.
                bytes a = 1 [(schema.native) = { form: REST }];
                // B.
                uint64 b = 2 [(schema.native) = { form: WORD }];
                """),
            "9:14: error: a contains all remaining bytes, so no field can follow it"),
        Mistake(
            "a native field in a oneof",
            Self.message(
                "// A.\nuint64 b = 2;\n// O.\noneof o {\n// A.\nM2 a = 1 [(schema.native) = { form: INLINE }];\n}")
                + "\n// B.\nmessage M2 {}",
            "13:11: error: the dqlite encoding supports a oneof only in a message that contains nothing else"),
        Mistake(
            "a payload in a message that is not a raft message",
            "// A message.\nmessage M {\n  option (schema.native_message) = { command: 1 };\n  // A.\n"
                + "  bytes a = 1 [(schema.native) = { form: PAYLOAD_WORD }];\n}",
            "10:16: error: only raft messages, and messages that they contain, can have a payload"),
    ]

    static let frames = [
        Mistake(
            "a number that is already used",
            """
            // A.
            message ARequest {
              option (schema.native_message) = { request: 7 };
            }
            // B.
            message BRequest {
              option (schema.native_message) = { request: 7 };
            }
            """,
            "12:3: error: ARequest already uses request 7"),
        Mistake(
            "a number that is too large",
            "// A.\nmessage ARequest {\n  option (schema.native_message) = { request: 256 };\n}",
            "8:3: error: 256 is not a valid request number; it must be between 0 and 255"),
        Mistake(
            "two numbers",
            "// A.\nmessage ARequest {\n  option (schema.native_message) = { request: 1, raft: 1 };\n}",
            "8:3: error: a message can set only one of `request`, `response`, `raft`, and `command`"),
        Mistake(
            "a response that does not exist",
            "// A.\nmessage ARequest {\n  option (schema.native_message) = { request: 1, answers: \"B\" };\n}",
            "8:3: error: `answers` is B, which is not a message"),
        Mistake(
            "a response that is a request",
            "// A.\nmessage ARequest {\n  option (schema.native_message) = { request: 1, answers: \"ARequest\" };\n}",
            "8:3: error: `answers` is ARequest, which is not a response"),
        Mistake(
            "a request without the suffix Request",
            "// A.\nmessage Ask {\n  option (schema.native_message) = { request: 1 };\n}",
            "7:9: error: the name of a request must end with Request"),
        Mistake(
            "slack in a message that is not a raft message",
            "// A.\nmessage A {\n  option (schema.native_message) = { slack: 8 };\n}",
            "8:3: error: only a raft message can have slack"),
        Mistake(
            "a request that is missing from the envelope",
            "// A.\nmessage ARequest {\n  option (schema.native_message) = { request: 1 };\n}\n// R.\n"
                + "message Request {}",
            "7:9: error: the envelope Request does not contain ARequest; add it to the oneof as field 21"),
        Mistake(
            "a request with the wrong field number in the envelope",
            "// A.\nmessage ARequest {\n  option (schema.native_message) = { request: 1 };\n}\n"
                + "// R.\nmessage Request {\n  // Body.\n  oneof body {\n    ARequest a = 22;\n  }\n}",
            "14:18: error: a must be field 21, which is the number of ARequest, 1, plus 20"),
        Mistake(
            "an envelope field whose number belongs to a message",
            "// R.\nmessage Request {\n  // A.\n  uint64 a = 40;\n}",
            "9:14: error: the numbers 20 to 275 of Request belong to the messages of the dqlite encoding; use another "
                + "number"),
    ]

    /// Messages and fields that the dqlite encoding would silently lose, and options that contradict one another.
    static let encodings = [
        Mistake(
            "a request whose fields the dqlite encoding would lose",
            """
            // A.
            message ARequest {
              option (schema.native_message) = { request: 1 };
              // B.
              uint64 b = 1;
            }
            """,
            "8:3: error: the dqlite encoding would lose the fields of ARequest; give them a native form, or replace "
                + "the number with `protobuf_only: true`"),
        Mistake(
            "a native field in a protobuf-only message",
            Self.message(
                "\(Self.numbered)[(schema.native) = { form: WORD }];",
                "option (schema.native_message) = { protobuf_only: true };"),
            "9:15: error: a has a native form, but M exists only in the protobuf encoding"),
        Mistake(
            "a request number for a protobuf-only message",
            "// A.\nmessage ARequest {\n  option (schema.native_message) = { request: 1, protobuf_only: true };\n}",
            "8:3: error: ARequest exists only in the protobuf encoding, so it has no number, revision, or frame in the "
                + "dqlite encoding"),
        Mistake(
            "a protobuf-only response to a request in the dqlite encoding",
            """
            // A.
            message ARequest {
              option (schema.native_message) = { request: 1, answers: "AResponse" };
            }
            // A.
            message AResponse {
              option (schema.native_message) = { protobuf_only: true };
            }
            """,
            "8:3: error: ARequest exists in the dqlite encoding, but its response AResponse does not"),
        Mistake(
            "a revision that no client could request",
            """
            // A.
            message ARequest {
              option (schema.native_message) = { request: 1, answers: "AResponse" };
            }
            // A.
            message AResponse {
              option (schema.native_message) = { response: 1, revision: 1 };
            }
            """,
            "8:3: error: AResponse has revision 1, but ARequest has only revision 0, so no client could ask for it; "
                + "add `revision: 1`"),
        Mistake(
            "an envelope message that is neither a request nor protobuf-only",
            """
            // A.
            message ARequest {}
            // R.
            message Request {
              // Body.
              oneof body {
                ARequest a = 300;
              }
            }
            """,
            "12:5: error: ARequest is not a request: it needs a number in the dqlite encoding, or `option "
                + "(schema.native_message) = { protobuf_only: true }`"),
        Mistake(
            "a protobuf-only message with a field number of the dqlite encoding",
            """
            // A.
            message ARequest {
              option (schema.native_message) = { protobuf_only: true };
            }
            // R.
            message Request {
              // Body.
              oneof body {
                ARequest a = 22;
              }
            }
            """,
            "14:18: error: ARequest exists only in the protobuf encoding, but the numbers 20 to 275 belong to the "
                + "dqlite encoding; use 300 or higher"),
    ]

    @Test func errorsAreInSourceOrder() throws {
        let fixture = SchemaFixture("message B {\n  uint64 b = 1;\n}\nmessage A {}")
        #expect(
            try fixture.errors() == [
                "schema/dqlite/test.proto:6:9: error: B has no comment above it; add one for the documentation",
                "schema/dqlite/test.proto:7:10: error: B.b has no comment above it; add one for the documentation",
                "schema/dqlite/test.proto:9:9: error: A has no comment above it; add one for the documentation",
            ])
    }

    @Test func filesNeedACommentAndProto3() throws {
        var fixture = SchemaFixture("// A.\nmessage A {}")
        fixture.head = "syntax = \"proto3\";"
        #expect(
            try fixture.errors() == [
                "schema/dqlite/test.proto:1:1: error: the file has no comment above `syntax`; describe its content"
            ])
        fixture.head = "// A file.\nsyntax = \"proto2\";"
        #expect(
            try fixture.errors() == ["schema/dqlite/test.proto:2:1: error: the syntax must be proto3, not proto2"])
    }

    @Test func schemaOfThisRepositoryHasNoErrors() throws {
        let folder = Checkout.root.appending(path: "schema")
        let files = ["client", "command", "envelope", "raft", "storage", "value"].map { "dqlite/\($0).proto" }
        let schema = try Schema(descriptorSet: SchemaFixture.descriptorSet(of: files, in: folder), root: "schema")
        #expect(schema.message("OpenRequest")?.native?.frame == .request(3))
    }

    @Test func commentInAnotherEncodingIsRejected() throws {
        var bytes = try SchemaFixture("// Cafe.\nmessage A {}").descriptorSet()
        bytes[try #require(bytes.firstRange(of: Array("Cafe".utf8))).upperBound - 1] = 0xe9
        let errors = #expect(throws: SchemaErrors.self) { try Schema(descriptorSet: bytes, root: "schema") }
        #expect(errors?.description.contains("a comment is not valid UTF-8") == true)
    }

    @Test func truncatedDescriptorSetIsRejected() throws {
        let bytes = try SchemaFixture("// A.\nmessage A {}").descriptorSet()
        #expect(throws: (any Error).self) { try Schema(descriptorSet: Array(bytes.dropLast(3)), root: "schema") }
    }
}
