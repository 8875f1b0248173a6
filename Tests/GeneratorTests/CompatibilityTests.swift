import Foundation
import TestTraits
import Testing

@testable import ProtocolGenerator

/// An edit of the schema fixture, and the finding that it causes.
struct SchemaEdit: CustomTestStringConvertible, Sendable {
    var title: String
    var file = "client.proto"
    /// The replacements in the file.
    var edits: [(old: String, new: String)]
    /// The expected position of the finding: `token` in the only line that contains `line`. If this is `nil`, the
    /// finding must be in the released schema.
    var at: (line: String, token: String)?
    var finding: String

    var testDescription: String { self.title }
}

@Suite(.exclusive, .realTime("protoc")) struct CompatibilityTests {
    /// Returns an edited copy of the fixture, and the findings from comparing it with the unedited fixture.
    static func findings(after edit: SchemaEdit) throws -> (SchemaCopy, [Compatibility.Finding]) {
        let copy = try SchemaCopy(of: .fixture)
        let release = try copy.release()
        for (old, new) in edit.edits { try copy.replace(old, with: new, in: edit.file) }
        return (copy, Compatibility.findings(release: release, schema: try copy.schema()))
    }

    static func check(_ edit: SchemaEdit, _ severity: Compatibility.Finding.Severity) throws {
        let (copy, findings) = try Self.findings(after: edit)
        let found = try #require(findings.first { $0.message == edit.finding }, "\(findings.map(\.message))")
        #expect(found.severity == severity)
        if let (line, token) = edit.at {
            #expect(found.position == (try copy.position(of: token, in: line, of: edit.file)))
        } else {
            #expect(found.position.file == "schema/Released/dqlite/\(edit.file)")
        }
        if severity != .breaksWire {
            #expect(!findings.contains { $0.severity == .breaksWire }, "\(findings.map(\.message))")
        }
    }

    @Test(arguments: incompatibleFields) func incompatibleFieldIsAnError(edit: SchemaEdit) throws {
        try Self.check(edit, .breaksWire)
    }
    @Test(arguments: incompatibleLayouts) func incompatibleLayoutIsAnError(edit: SchemaEdit) throws {
        try Self.check(edit, .breaksWire)
    }
    @Test(arguments: incompatibleMessages) func incompatibleMessageIsAnError(edit: SchemaEdit) throws {
        try Self.check(edit, .breaksWire)
    }
    @Test(arguments: incompatibleEnumerations) func incompatibleEnumerationIsAnError(edit: SchemaEdit) throws {
        try Self.check(edit, .breaksWire)
    }
    @Test(arguments: renames) func renameBreaksOnlySource(edit: SchemaEdit) throws {
        try Self.check(edit, .breaksSource)
    }
    /// These fields cannot be trailing, because released nodes send other bytes at their position, or because a decoder
    /// could not detect that they are missing.
    @Test(arguments: [
        ("storage.proto", "  uint64 synced = 6 [(schema.native) = { form: WORD }];", 7),
        ("raft.proto", "  repeated LogEntry entries = 5 [(schema.native) = { form: COUNTED }];", 6),
        ("raft.proto", "  repeated RaftServer servers = 2 [(schema.native) = { form: COUNTED }];", 3),
    ])
    func fieldsThatCannotBeTrailingAreRejected(file: String, last: String, number: Int) throws {
        let copy = try SchemaCopy(of: .fixture)
        let field = "  uint64 extra = \(number) [(schema.native) = { form: WORD, trailing: true }];"
        try copy.replace(last, with: "\(last)\n  // New.\n\(field)", in: file)
        let errors = #expect(throws: SchemaErrors.self) { try copy.schema() }
        #expect(errors?.errors.contains { $0.message.contains("cannot be trailing") } == true)
    }
    @Test(arguments: additions) func additionIsCompatible(edit: SchemaEdit) throws { try Self.check(edit, .addition) }
    @Test(arguments: retirements) func retirementIsCompatible(edit: SchemaEdit) throws {
        let (_, findings) = try Self.findings(after: edit)
        #expect(!findings.contains { $0.severity == .breaksWire }, "\(findings.map(\.message))")
        // Removals are reported even if they are valid, because a released version may still need the definition.
        #expect(findings.contains { $0.severity == .removal && $0.message == edit.finding } || edit.finding.isEmpty)
        if edit.finding.isEmpty { #expect(findings.isEmpty, "\(findings.map(\.message))") }
    }

    // MARK: Changes that a SchemaEdit cannot express

    /// Returns the findings after editing `value.proto` of the release instead of the schema.
    private func findings(afterReplacing old: String, with new: String) throws -> [Compatibility.Finding] {
        let copy = try SchemaCopy(of: .fixture)
        let schema = try copy.schema()
        try copy.replace(old, with: new, in: "value.proto")
        return Compatibility.findings(release: try copy.release(), schema: schema)
    }

    @Test func movingATypeWithinItsFileChangesNothing() throws {
        let message = """
            // Ends the session that `session_id` of the envelope names.
            message CloseSessionRequest {
              option (schema.native_message) = { protobuf_only: true, answers: "EmptyResponse", right: CONNECT };
            }

            """
        let request = "// A request from the client.\n"
        let edits = [(message, ""), (request, message + request)]
        let (_, findings) = try Self.findings(
            after: SchemaEdit(title: "", file: "envelope.proto", edits: edits, finding: ""))
        #expect(findings == [])
    }

    @Test func releaseMayBreakTheRulesForSchemas() throws {
        #expect(try self.findings(afterReplacing: "    // SQLite TEXT.\n", with: "") == [])
    }

    @Test(arguments: [
        ("client.proto", "uint64 tail_offset = 4", "(WORD, since 1)"),
        ("client.proto", "ServerRole role = 2", "(WORD, trailing)"),
        ("command.proto", "uint32 page_size = 6", "(SHORT, padding 2)"),
        ("command.proto", "uint64 page_numbers = 7", "(ARRAY, count page_count)"),
        ("storage.proto", "fixed64 magic = 1", "(WORD, constant 8535558744433258852)"),
    ])
    func findingNamesTheOptionsOfAField(file: String, field: String, options: String) throws {
        let copy = try SchemaCopy(of: .fixture)
        let schema = try copy.schema()
        try copy.replace(field, with: "sint32" + field.drop { $0 != " " }, in: file)
        let findings = Compatibility.findings(release: try copy.release(), schema: schema)
        #expect(findings.contains { $0.message.hasSuffix("\(options); a field must keep its type") }, "\(findings)")
    }

    @Test func removingAReservedNameBreaksWireCompatibility() throws {
        let line = "  reserved 6 to 8"
        let findings = try self.findings(afterReplacing: line, with: "  reserved \"uuid\";\n" + line)
        #expect(findings.map(\.severity) == [.breaksWire])
        #expect(findings.first?.message == "Value must keep `reserved \"uuid\"`")
    }

    @Test func turningBytesIntoTextBreaksSource() throws {
        let field = "bytes text = 3 [(schema.native) = { form: TEXT }"
        let findings = try self.findings(afterReplacing: field + ", (schema.text) = true", with: field)
        #expect(findings.map(\.severity) == [.breaksSource])
        #expect(
            findings.first?.message == "field 3 of Value, `text`, has another type in Swift; this breaks source only")
    }

    private static let weightField = "    WeightRequest weight = 39;\n"
    private static let weightRequest = """
        // Sets the weight of the node that receives the request.
        message WeightRequest {
          option (schema.native_message) = { request: 19, answers: "EmptyResponse", right: ADMINISTER };

          // The weight.
          uint64 weight = 1 [(schema.native) = { form: WORD }];
        }
        """

    /// Returns the findings after removing `WeightRequest`, replacing its field in the envelope's oneof with `oneof`,
    /// and inserting `above` before the oneof.
    private func findingsWithoutWeight(oneof: String, above: String) throws -> [Compatibility.Finding] {
        let copy = try SchemaCopy(of: .fixture)
        let release = try copy.release()
        try copy.replace(Self.weightRequest, with: "", in: "client.proto")
        try copy.replace(Self.weightField, with: oneof, in: "envelope.proto")
        let body = "  // The request itself."
        try copy.replace(body, with: above + body, in: "envelope.proto")
        return Compatibility.findings(release: release, schema: try copy.schema())
    }

    @Test func removingARequestWithoutReservingItBreaksWireCompatibility() throws {
        let findings = try self.findingsWithoutWeight(oneof: "", above: "").filter { $0.severity == .breaksWire }
        #expect(
            findings.map(\.message).sorted() == [
                "WeightRequest (request 19) was removed; add "
                    + "`reserved 39` to Request",
                "field 39 of Request, `WeightRequest weight` (protobuf only), was removed; add `reserved 39`",
            ])
    }

    @Test func reservingARequestInItsEnvelopeRetiresIt() throws {
        let findings = try self.findingsWithoutWeight(oneof: "", above: "  reserved 39;\n")
        #expect(findings.allSatisfy { $0.severity == .removal })
        #expect(
            findings.map(\.message).sorted() == [
                "WeightRequest (request 19) was removed and reserved; check that no released version needs it",
                "field 39 of Request, `WeightRequest weight` (protobuf only), was removed and reserved; "
                    + "check that no released version needs it",
            ])
    }

    @Test func renumberingARequestBreaksWireCompatibility() throws {
        let copy = try SchemaCopy(of: .fixture)
        let release = try copy.release()
        try copy.replace("{ request: 19, ", with: "{ request: 21, ", in: "client.proto")
        try copy.replace(Self.weightField, with: "    WeightRequest weight = 41;\n", in: "envelope.proto")
        let findings = Compatibility.findings(release: release, schema: try copy.schema())
        let position = try copy.position(of: "option", in: "{ request: 21, ", of: "client.proto")
        #expect(
            findings.contains {
                $0.severity == .breaksWire && $0.position == position
                    && $0.message == "WeightRequest changed from request 19 to request 21"
            })
        #expect(findings.contains { $0.message == "`weight` of Request changed from field 39 to field 41" })
    }

    @Test(arguments: [
        (
            "client.proto", "right: OBSERVE", "right: CONNECT",
            "native_message.right of ClusterRequest changed from OBSERVE to CONNECT"
        ),
        ("client.proto", "writes: true, ", "", "native_message.writes of ExecSQLRequest changed from true to none"),
        (
            "client.proto", " interruptible: true,", "",
            "native_message.interruptible of ExecSQLRequest changed from true to none"
        ),
        ("envelope.proto", "last: 19", "last: 17", "critical.last of Request changed from 19 to 17"),
        (
            "client.proto", "WriteOutcome outcome = 3;", #"WriteOutcome outcome = 3 [lazy = false];"#,
            "lazy of `outcome` of FailureResponse changed from none to false"
        ),
    ])
    func changedOptionIsAnError(file: String, old: String, new: String, finding: String) throws {
        let (_, findings) = try Self.findings(
            after: SchemaEdit(title: "", file: file, edits: [(old, new)], finding: ""))
        #expect(findings.filter { $0.severity == .breaksWire }.map(\.message) == ["the option " + finding])
    }

    @Test func renamedFileBreaksSource() throws {
        let copy = try SchemaCopy(of: .fixture)
        let release = try copy.release()
        let folder = copy.schemaFolder.appending(path: "dqlite")
        try FileManager.default.moveItem(
            at: folder.appending(path: "envelope.proto"), to: folder.appending(path: "frame.proto"))
        let findings = Compatibility.findings(release: release, schema: try copy.schema())
        #expect(findings.allSatisfy { $0.severity == .breaksSource })
        #expect(
            findings.contains { $0.message.hasPrefix("Request moved from dqlite/envelope.proto to dqlite/frame.proto") }
        )
    }

    @Test func criticalMessageFieldMustBeOptional() throws {
        let copy = try SchemaCopy(of: .fixture)
        let field = "  bool in_transaction = 14;"
        try copy.replace(field, with: field + "\n  // New.\n  CancelRequest tenant = 17;", in: "envelope.proto")
        let errors = #expect(throws: SchemaErrors.self) { try copy.schema() }
        #expect(errors?.description.contains("`optional`") == true)
        try copy.replace("  CancelRequest tenant", with: "  optional CancelRequest tenant", in: "envelope.proto")
        #expect(try copy.schema().message("Request")?.fields.contains { $0.name == "tenant" } == true)
    }
}
