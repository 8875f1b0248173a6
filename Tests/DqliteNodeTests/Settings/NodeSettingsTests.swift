import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests how flags and variables become the settings of a node.
@Suite(.exclusive) struct NodeSettingsTests {
    private static let secret = "0123456789abcdef"
    private static let (a, b) = (DqliteAddress.hostname("a", port: 1), DqliteAddress.hostname("b", port: 2))

    private func read(_ flags: [String: [String]] = [:], _ variables: [String: String] = [:]) throws -> NodeSettings {
        try NodeSettings.program(
            flags: flags, variables: variables.merging(["DQLITE_DATA": "data"]) { own, _ in own })
    }

    /// Returns the error that reading or validating the settings throws.
    private func problem(_ flags: [String: [String]] = [:], _ variables: [String: String] = [:]) -> String? {
        do {
            try self.read(flags, variables).node.validate()
            return nil
        } catch {
            return "\(error)"
        }
    }

    @Test func namesAreUnique() {
        #expect(Set(Setting.all.map(\.name)).count == Setting.all.count)
        #expect(Set(Setting.all.map(\.variable)).count == Setting.all.count)
    }

    /// A wrong key path would make two settings change the same property.
    @Test func eachSettingChangesItsOwnProperty() throws {
        func properties(_ value: Any, _ path: String = "") -> [String: String] {
            let children = Mirror(reflecting: value).children
            guard Mirror(reflecting: value).displayStyle == .struct, !(value is Duration), !children.isEmpty else {
                return [String(path.dropFirst()): "\(value)"]
            }
            return children.reduce(into: [:]) { $0.merge(properties($1.value, "\(path).\($1.label ?? "")")) { $1 } }
        }
        let before = properties(try self.read().node)
        for setting in Setting.all where setting.property?.contains(".") == true {
            // The files for TLS are valid only together.
            if setting.property?.hasPrefix("tls.") == true { continue }
            let valid = ["77", "77s", "no", "yes"].compactMap { try? self.read([:], [setting.variable: $0]) }
            let changes = valid.map { settings in
                properties(settings.node).filter { before[$0.key] != $0.value && $0.key != "spellings" }
            }
            let changed = try #require(changes.first { !$0.isEmpty })
            let names = changed.keys.map {
                $0.lowercased().replacing("chosen.", with: "").replacing("chosen", with: "")
            }
            #expect(names == [setting.property?.lowercased()])
        }
    }

    @Test func flagsOverrideVariables() throws {
        let variables = [
            "DQLITE_ADDRESS": "not an address", "DQLITE_ID": "7", "DQLITE_ELECTION_TIMEOUT": "2s",
            "DQLITE_ADVERTISE": "b:2", "DQLITE_JOIN": "a:1", "DQLITE_ROLE": "Standby", "DQLITE_LOG_LEVEL": "DEBUG",
        ]
        let settings = try self.read(["address": ["x:1", "x:2"], "data-dir": ["other"]], variables)
        #expect(settings.node.address == .hostname("x", port: 2) && settings.node.dataDirectory == "other")
        #expect(settings.node.id == 7 && settings.node.advertisedAddress == Self.b)
        #expect(settings.node.consensus.electionTimeout == .seconds(2) && settings.logLevel == .debug)
        #expect(settings.node.start == .join([Self.a], role: .standby))
        #expect(settings.warnings.isEmpty)
    }

    @Test func flagForClusterOverridesAllVariablesForIt() throws {
        let variables = ["DQLITE_MEMBERS": "b:2", "DQLITE_MEMBER_COUNT": "3"]
        #expect(try self.read(["join": ["a:1"]], variables).node.start == .join([Self.a]))
        #expect(try self.read(["members": ["a:1"]], variables).node.start == .members([Self.a]))
        #expect(try self.read([:], variables).node.start == .membersNamed([Self.b], count: 3))
    }

    @Test(arguments: [
        ["a:1,b:2"], ["a:1, b:2"], [" a:1 b:2 "], ["a:1;b:2"], ["a:1,b:2,"], ["a:1\nb:2\n"], ["\"a:1\", \"b:2\""],
        ["a:1", "b:2"], ["a:1,b:2", "a:1,b:2"],
    ])
    func listsHaveManySpellings(_ texts: [String]) throws {
        #expect(try self.read(["members": texts]).node.start == .members([Self.a, Self.b]))
    }

    @Test func podAddressInBracketsWorksForBothFamilies() throws {
        #expect(try self.read([:], ["DQLITE_ADDRESS": "[10.0.0.1]:9001"]).node.address.description == "10.0.0.1:9001")
        #expect(try self.read([:], ["DQLITE_ADDRESS": "[fd00::1]:9001"]).node.address.host == "fd00::1")
        #expect(self.problem([:], ["DQLITE_ADDRESS": "fd00::1:9001"])?.contains("[ADDRESS]:PORT") == true)
    }

    @Test func yesAndNoHaveManySpellings() throws {
        for text in ["yes", "YES", "true", "True", "1", "on", "\"yes\"", "yes\r", "no", "false", "0", "off", ""] {
            let expected = !["no", "false", "0", "off", ""].contains(text)
            #expect(try self.read([:], ["DQLITE_INSECURE": text]).node.allowsInsecureAddress == expected)
        }
    }

    @Test func quantitiesHaveManySpellings() {
        let sizes: [String: Int?] = [
            "4096": 4096, "64KiB": 65_536, "1 MiB": 1_048_576, "512Mi": 536_870_912, "1gib": 1_073_741_824,
            "1.5GiB": 1_610_612_736, "2MB": 2_000_000, "1G": 1_000_000_000, "10 bytes": 10, "": nil, "-1": nil,
            "MiB": nil, "1.000": nil, "1,5GiB": nil, "1 000": nil, "1MiB2": nil, "9999999999GiB": nil,
            "9999999999.5GiB": nil, "1.2.3MB": nil, "1e3": nil,
        ]
        for (text, bytes) in sizes { #expect(Quantity.bytes(text) == bytes, "\(text)") }
        let milliseconds: [String: Int?] = [
            "500ms": 500, "30s": 30_000, "1.5 s": 1500, "10min": 600_000, "10m": 600_000, "2H": 7_200_000,
            "1h30m": 5_400_000, "2 seconds": 2000, "1d": 86_400_000, "1w": 604_800_000, "": nil, "30": nil, "1m30": nil,
            "-1s": nil,
            "1us": nil, "999999999d": nil,
        ]
        for (text, count) in milliseconds {
            #expect(Quantity.duration(text) == count.map { .milliseconds($0) }, "\(text)")
        }
    }

    @Test func errorsUseTheNameThatTheUserWrote() throws {
        #expect(
            self.problem(["soft-memory-limit": ["2MiB"], "memory-limit": ["1MiB"]])
                == "--soft-memory-limit is 2MiB, but must be at most --memory-limit")
        #expect(
            self.problem(["heartbeat-interval": ["1s"]], ["DQLITE_ELECTION_TIMEOUT": "2s"])
                == "DQLITE_ELECTION_TIMEOUT is 2s, but must be at least 4s, which is four times --heartbeat-interval")
        #expect(self.problem([:], ["DQLITE_ID": "0"]) == "DQLITE_ID is 0, but must be at least 1")
        #expect(self.problem([:], ["DQLITE_ADVERTISE": "a:0"])?.hasPrefix("DQLITE_ADVERTISE has port 0") == true)
        #expect(self.problem([:], ["DQLITE_MEMBERS": "a:1"])?.contains("(DQLITE_MEMBERS) does not include") == true)
        #expect(self.problem(["member-count": ["3"]]) == "--member-count needs --members")
        #expect(self.problem(["join": ["a:1"], "members": ["a:1"]]) == "use either --join or --members, not both")
        var node = try self.read([:], ["DQLITE_MAXIMUM_DUMPS": "4"]).node
        node.limits.dumps = 0
        let error = #expect(throws: DqliteNodeError.self) { try node.validate() }
        #expect(error?.message == "limits.dumps is 0, but must be at least 1")
    }

    @Test func settingForBackupsHasItsEffectOrStopsTheStart() throws {
        #expect(
            self.problem(["backup-dir": ["d"], "backup-retention": ["90d"]])
                == "--backup-retention has no effect without --backup-to; for --backup-dir, set --backup-count instead")
        #expect(
            self.problem(["backup-to": ["d"]], ["DQLITE_BACKUP_COUNT": "7"])
                == "DQLITE_BACKUP_COUNT has no effect without --backup-dir; "
                + "for --backup-to, set --backup-retention instead")
        #expect(
            self.problem(["backup-to": ["d"], "s3-region": ["r"]])
                == "--s3-region has no effect without --backup-to with s3://; set that, or remove --s3-region")
        let unset = ["DQLITE_BACKUP_TO": "", "DQLITE_BACKUP_RETENTION": "30d", "DQLITE_S3_REGION": "r"]
        #expect(self.problem([:], unset)?.hasPrefix("the settings have 2 faults: (1) DQLITE_BACKUP_RETENTION") == true)
        for name in ["backup-interval", "backup-to-interval"] { #expect(self.problem([name: ["1h"]]) != nil) }

        // A program can add the location later, and can make the same mistake.
        var node = try self.read([:], unset).node
        node.continuousBackup.location = "s3://bucket"
        try node.validate()
        node.backups.count = 30
        #expect(node.faults.map(\.message).first?.hasPrefix("backups.count has no effect") == true)
    }

    @Test func unknownVariableHidesNoOtherFault() {
        let problem = self.problem(["permissions": ["list"]], ["DQLITE_MEMBRS": "a:1"]) ?? ""
        #expect(problem.contains("DQLITE_MEMBRS") && problem.contains("--permissions"))
    }

    @Test func otherIdleSettingsOnlyWarn() throws {
        let settings = try self.read(["role": ["standby"]])
        try settings.node.validate()
        #expect(
            settings.warnings.map { "\($0.metadata)" }.contains { $0.contains("--role has no effect without --join") })
    }

    @Test func startNamesAllFaults() throws {
        let variables = [
            "DQLITE_MEMBRS": "a:1", "DQLITE_ENV_FILE": "/etc/dqlite/settings", "DQLITE_LEASES": "perhaps",
            "DQLITE_MAXIMUM_DUMPS": "0", "DQLITE_BACKUP_COUNT": "3",
        ]
        let problem = try #require(self.problem([:], variables.merging(["DQLITE_VERSION": "0.10.0"]) { $1 }))
        #expect(problem.hasPrefix("the settings have 5 faults") && variables.keys.allSatisfy(problem.contains))
        #expect(problem.contains("set DQLITE_SETTINGS_FILE"))
    }

    @Test func wildcardInListOfMembersNamesTheRemedy() {
        #expect(self.problem(["address": ["0.0.0.0:1"], "members": ["a:1"]])?.contains("set --advertise") == true)
    }

    @Test func lineBreaksAtTheEndOfSecretDoNotCount() throws {
        try withTemporaryDirectory { path in
            for ending in ["", "\n", "\r\n", "\n\n"] {
                try Data((Self.secret + ending).utf8).write(to: URL(filePath: path + "/secret"))
                let file = try self.read(["secret-file": [path + "/secret"]], ["DQLITE_SECRET": "another one"])
                #expect(file.node.secret == Array(Self.secret.utf8))
                #expect(try self.read([:], ["DQLITE_SECRET": Self.secret + ending]).node.secret == file.node.secret)
            }
        }
        // This secret has 16 bytes only with its line break.
        #expect(self.problem([:], ["DQLITE_SECRET": "0123456789abcde\n"]) == nil)
    }

    @Test func secretCanComeFromPipe() throws {
        let pipe = Pipe()
        try pipe.fileHandleForWriting.write(contentsOf: Data(Self.secret.utf8))
        try pipe.fileHandleForWriting.close()
        let flags = ["secret-file": ["/dev/fd/\(pipe.fileHandleForReading.fileDescriptor)"]]
        #expect(try withExtendedLifetime(pipe) { try self.read(flags).node.secret } == Array(Self.secret.utf8))
    }

    @Test func messagesDoNotShowSecret() throws {
        let mistakes = [
            ["DQLITE_SECRET": "0123456"], ["DQLITE_SECRET_FILE": Self.secret],
            ["DQLITE_ADDRESS": "a:1 DQLITE_SECRET=\(Self.secret)/"], ["DQLITE_DATA": "a DQLITE_SECRET=\(Self.secret)"],
        ]
        for variables in mistakes { #expect(try !#require(self.problem([:], variables)).contains("0123456")) }
        let node = try self.read([:], ["DQLITE_SECRET": "zzzzzzzzzzzzzzzz"]).node
        var text = "\(node) \(String(reflecting: node))"
        dump(node, to: &text)
        #expect(!text.contains("zzzz") && !text.contains("122, 122") && !text.contains("- 122\n"))
    }

    @Test func variablesAlsoApplyToNodeWithData() throws {
        try withTemporaryDirectory { path in
            let directory = try DataDirectory(path: path)
            try directory.setIdentity(nodeID: 1, address: "127.0.0.1:9001")
            directory.unlock()
            let settings = try self.read(["data-dir": [path]], ["DQLITE_ADDRESS": "a:1", "DQLITE_ID": "5"])
            #expect(settings.node.address == Self.a && settings.node.id == 5 && settings.warnings.isEmpty)
            #expect(self.problem(["data-dir": [path]], ["DQLITE_ROLE": "primary"])?.contains("DQLITE_ROLE") == true)
        }
    }
}
