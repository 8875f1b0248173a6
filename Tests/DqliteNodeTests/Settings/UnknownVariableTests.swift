import TestTraits
import Testing

@testable import DqliteNode

/// A node follows a setting, or refuses to start.
@Suite(.exclusive) struct UnknownVariableTests {
    private func read(_ line: String) throws -> NodeSettings {
        let parts: [Substring] = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        return try NodeSettings.program(flags: ["data-dir": ["d"]], variables: [String(parts[0]): String(parts[1])])
    }

    @Test(arguments: [
        "DQLITE_DATA_DIR=volume", "DQLITE_PERMISSIONS_FILE=rights", "DQLITE_BACKUP_URL=s3://bucket", "DQLITE_PEERS=a:1",
        "DQLITE_MEMBER=a:1", "DQLITE_JION=", "dqlite_members=a:1", "DQLITE_PORT=9001", "DQLITE_HTTP_PORT=8080",
        "DQLITE_NAME=shop", "DQLITE_SERVICE_NAME=shop", "DQLITE_TLS=yes", "DQLITE_ENV_FILE=settings",
    ])
    func unknownVariableIsAnError(line: String) {
        let error = #expect(throws: DqliteNodeError.self) { try self.read(line) }
        #expect(error?.message.hasPrefix("\"\(line.prefix { $0 != "=" })\" is not a known setting") == true)
    }

    /// The services and the linked containers have the names `dqlite` and `dqlite-client`.
    @Test(arguments: [
        "DQLITE_SERVICE_HOST=10.0.0.1", "DQLITE_SERVICE_PORT=9001", "DQLITE_CLIENT_SERVICE_PORT_HTTP=8080",
        "DQLITE_PORT=tcp://10.0.0.1:9001", "DQLITE_CLIENT_PORT=udp://[fd00::1]:9001",
        "DQLITE_PORT_9001_TCP=tcp://10.0.0.1:9001", "DQLITE_CLIENT_PORT_9001_TCP_ADDR=10.0.0.1",
        "DQLITE_PORT_9001_TCP_PORT=9001", "DQLITE_NAME=/web/dqlite",
        "DQLITE_SESSION_MODE=deferred", "DQLITE_TLS=no", "DQLITE_PROTOBUF_C=lib.a", "DQLITE_RECORD=1",
        "DQLITE_PLANTED_DEFECT=a", "DQLITE_VERSION=0.10.0", "DQLITE=program", "dqlite_folder=a",
    ])
    func variableOfAnotherProgramIsNoSetting(line: String) throws {
        #expect(try self.read(line).warnings.isEmpty)
    }

    @Test func variableOfLinkedContainerIsNoSetting() throws {
        let variables = ["DQLITE_NAME": "/web/dqlite", "DQLITE_ENV_DQLITE_DATA": "/data"]
        #expect(try NodeSettings.program(flags: ["data-dir": ["d"]], variables: variables).warnings.isEmpty)
    }

    @Test func errorShowsNoSecret() {
        let error = #expect(throws: DqliteNodeError.self) { try self.read("DQLITE_SECRET 0123456789abcdef=") }
        #expect(error?.message.contains("0123") == false)
    }

    @Test(arguments: ["DQLITE_BACKUP_RETENTION=1M", "DQLITE_BACKUP_INTERVAL=1 M", "DQLITE_UPGRADE_DELAY=1M2d"])
    func unitThatCouldMeanMonthsIsAnError(line: String) {
        let error = #expect(throws: DqliteNodeError.self) { try self.read(line) }
        #expect(error?.message.contains("minutes or months") == true)
    }

    @Test(arguments: ["1m", "1Min", "1 MINUTE", "60000MS"]) func otherUnitsIgnoreTheirCase(text: String) throws {
        #expect(try self.read("DQLITE_BACKUP_RETENTION=" + text).node.continuousBackup.retention == .seconds(60))
    }

    @Test func roleWithoutJoinHasAWarning() throws {
        #expect(try self.read("DQLITE_ROLE=standby").warnings.count == 1)
    }
}
