import Foundation
import TestTraits
import Testing

@testable import ProtocolGenerator

/// Edits that keep all names and the wire format, but would change the generated code.
@Suite(.exclusive, .realTime("protoc")) struct ExchangeTests {
    @Test(arguments: [
        ["CONNECT = 1;", "CONNECT = 5;", "ADMINISTER = 5;", "ADMINISTER = 1;", "`right: ADMINISTER` as CONNECT"],
        ["writes = 13;", "writes = 14;", "interruptible = 14;", "interruptible = 13;", "`writes: true` as false"],
    ])
    func optionsKeepTheirNumbers(_ edit: [String]) throws {
        let copy = try SchemaCopy()
        try copy.replace(edit[0], with: edit[1], in: "options.proto")
        try copy.replace(edit[2], with: edit[3], in: "options.proto")
        let errors = #expect(throws: SchemaErrors.self) { try copy.schema() }
        #expect(errors?.errors.contains { $0.message.contains(edit[4]) } == true)
    }

    @Test func parametersKeepTheirOrder() throws {
        let (first, second) = ("repeated ExecSQLRequest statements = 1;", "bool atomic = 2;")
        let edit = SchemaEdit(
            title: "exchanged lines", file: "envelope.proto",
            edits: [(first, "FIRST"), (second, first), ("FIRST", second)], at: (second, "atomic"),
            finding: "`atomic` of BatchRequest has moved up, which reorders the parameters of its Swift initializer; "
                + "this breaks source only")
        try CompatibilityTests.check(edit, .breaksSource)
    }
}
