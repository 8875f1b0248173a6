import TestTraits
import Testing

@testable import ProtocolGenerator

/// The Swift API follows from the schema alone.
@Suite(.exclusive, .realTime("protoc")) struct SwiftAPITests {
    @Test func onlyTheTypesOfClientsArePublic() throws {
        let files = SwiftGenerator(schema: try SchemaCopy(of: .fixture).schema()).files()
        func text(_ path: String) throws -> String { try #require(files.first { $0.path == path }).text }
        #expect(try text("Client/OpenRequest.swift").contains("\npublic struct OpenRequest:"))
        #expect(try text("Raft/TimeoutNow.swift").contains("\n@usableFromInline package struct TimeoutNow:"))
        #expect(try text("Storage/RecordType.swift").contains("\n@usableFromInline package struct RecordType:"))
    }

    @Test func requestCannotTakeACriticalNumber() throws {
        let fixture = SchemaFixture(
            "// A.\nmessage ARequest {\noption (schema.native_message) = { protobuf_only: true, right: CONNECT };\n}\n"
                + "// R.\nmessage Request {\n// B.\noneof body {\nARequest a = 15;\n}\n}")
        #expect(try fixture.errors().last?.hasSuffix("use 300 or higher") == true)
    }
}
