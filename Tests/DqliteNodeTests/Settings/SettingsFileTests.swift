import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct SettingsFileTests {
    private static let secret = "0123456789abcdef="

    private func read(_ data: Data, variables: [String: String] = [:]) throws -> NodeSettings {
        try withTemporaryDirectory { path in
            try data.write(to: URL(filePath: path + "/dqlite.conf"))
            return try NodeSettings.program(flags: ["settings-file": [path + "/dqlite.conf"]], variables: variables)
        }
    }

    private func read(_ text: String) throws -> NodeSettings { try self.read(Data(text.utf8)) }

    @Test(arguments: ["secret", "previous-secret"]) func firstSourceWithEitherFormOfASecretWins(name: String) throws {
        try withTemporaryDirectory { path in
            let variable: String = "DQLITE_" + name.uppercased().replacing("-", with: "_")
            try "from a secret file".write(toFile: path + "/secret", atomically: true, encoding: .utf8)
            func winner(flags: [String: [String]] = [:], _ variables: [String: String], _ line: String) throws -> String
            {
                try line.write(toFile: path + "/settings", atomically: true, encoding: .utf8)
                let node = try NodeSettings.program.reading(
                    flags: flags, variables: variables, file: path + "/settings"
                )
                .node
                return String(decoding: (name == "secret" ? node.secret : node.previousSecret) ?? [], as: UTF8.self)
            }
            let (file, literal) = ([variable + "_FILE": path + "/secret"], [variable: "from a variable"])
            #expect(try winner(flags: [name + "-file": [path + "/secret"]], literal, "") == "from a secret file")
            #expect(try winner(file, variable + "=from a line") == "from a secret file")
            #expect(try winner(literal, variable + "_FILE=/missing") == "from a variable")
            #expect(try winner(file.merging(literal) { $1 }, "") == "from a variable")
        }
    }

    /// `docker run --env-file` passes on all of a line after its equals sign.
    @Test func commentInAVariableIsNoPartOfItsValue() throws {
        func read(_ name: String, _ value: String) throws -> DqliteNodeConfiguration {
            try NodeSettings.program.reading(variables: [name: value]).node
        }
        for name in ["DQLITE_BACKUP_TO", "DQLITE_DATA", "DQLITE_BACKUP_DIR", "DQLITE_S3_REGION"] {
            for value in ["s3://vault/shop   # nightly", "\"shop\"\t# nightly"] {
                let error = #expect(throws: DqliteNodeError.self) { try read(name, value) }
                #expect(error?.message.contains("\(name) contains a comment") == true)
            }
        }
        #expect(try read("DQLITE_BACKUP_TO", "'s3://vault/shop #1'").continuousBackup.location == "s3://vault/shop #1")
        #expect(try read("DQLITE_BACKUP_TO", "s3://vault/shop#1").continuousBackup.location == "s3://vault/shop#1")
        #expect(try read("DQLITE_SECRET", "a # b").secret == Array("a # b".utf8))
        try withTemporaryDirectory { path in
            try FileManager.default.createDirectory(atPath: path + "/a # b", withIntermediateDirectories: false)
            #expect(try read("DQLITE_DATA", path + "/a # b").dataDirectory == path + "/a # b")
        }
    }

    @Test(arguments: [
        "DQLITE_DATA=my data", "DQLITE_DATA = my data \r\n", "\u{FEFF}DQLITE_DATA=my data\n", "\tDQLITE_DATA=my data",
        "export DQLITE_DATA='my data'", "DQLITE_DATA=\"my data\"", "DQLITE_DATA=my data # the \"volume\"",
        "DQLITE_DATA=\"my data\" # it's mounted", "# One\r; Two\r\rdqlite_data=my data\r",
        "DQLITE_DATA=old\nDQLITE_DATA=my data", "DQLITE_DATA=my data\u{A0}\nDQLITE_JOIN=",
    ])
    func linesHaveManySpellings(_ text: String) throws {
        #expect(try self.read(text).node.dataDirectory == "my data")
    }

    @Test func numberSignInsideValueIsNoComment() throws {
        #expect(try self.read("DQLITE_DATA=a#b").node.dataDirectory == "a#b")
        #expect(try self.read("DQLITE_DATA='a #b'").node.dataDirectory == "a #b")
    }

    @Test func settingsMustBeUTF8() throws {
        #expect(try self.read(#require("# Bücher\nDQLITE_DATA=a".data(using: .isoLatin1))).node.dataDirectory == "a")
        for encoding in [String.Encoding.isoLatin1, .utf16, .utf16LittleEndian, .utf16BigEndian] {
            let data = try #require("# One\r\nDQLITE_DATA=Bücher\r\n".data(using: encoding))
            let error = #expect(throws: DqliteNodeError.self) { try self.read(data) }
            #expect(error?.message.hasSuffix("save the file as UTF-8") == true)
        }
    }

    @Test func errorSaysWhereCredentialsForS3Belong() throws {
        let line = "export AWS_SECRET_ACCESS_KEY=\(Self.secret)"
        let error = try #require(throws: DqliteNodeError.self) { try self.read(line) }
        #expect(error.message.contains("DQLITE_S3_KEYS_FILE"))
        #expect(!error.message.contains("0123456789"))
    }

    @Test func variablesOverrideFile() throws {
        let file = Data("DQLITE_DATA=a\nDQLITE_ID=2".utf8)
        let node = try self.read(file, variables: ["DQLITE_ID": "3"]).node
        #expect(node.dataDirectory == "a" && node.id == 3)
    }

    @Test(arguments: [
        secret, "DQLITE_SECRET \(secret)", "DQLITE_SECRET:\(secret)", "DQLITE_SECRET\(secret)", "SECRET=\(secret)",
        "DQLITE_SECRETS=\(secret)", "DQLITE_ID=1 DQLITE_SECRET=\(secret)", "DQLITE_DATA=\"a", "DQLITE_DATA=\"a\" b",
        "DQLITE_MEMBER=a:1", "DQLITE_ID=one", "DQLITE_SETTINGS_FILE=other", "DQLITE_SECRET_FILE=\(secret)",
    ])
    func errorsNameTheLineButNotTheSecret(_ line: String) throws {
        let error = try #require(throws: DqliteNodeError.self) { try self.read("DQLITE_DATA=a\r\n\r\n\(line)\r\n") }
        #expect(error.message.contains("dqlite.conf:3: ") && !error.message.contains("0123456789"))
    }

    /// Earlier versions made quotes and comments part of the value.
    @Test func existingDirectoryAndSecretKeepWorking() throws {
        try withTemporaryDirectory { path in
            let line = "DQLITE_DATA=\(path)/data # volume"
            #expect(try self.read(line).node.dataDirectory == path + "/data")
            try FileManager.default.createDirectory(atPath: path + "/data # volume", withIntermediateDirectories: true)
            let settings = try self.read(line)
            #expect(settings.node.dataDirectory == path + "/data # volume" && settings.warnings.count == 1)
        }
        let quoted = try self.read("DQLITE_DATA=a\nDQLITE_SECRET=\"\(Self.secret)\"").node
        #expect(quoted.secret == Array(Self.secret.utf8))
        #expect(quoted.clusterSecret?.written == Array("\"\(Self.secret)\"".utf8))
        for secret in ["'0123456789abcdef", "0123 #456789abcdef"] {
            #expect(try self.read("DQLITE_DATA=a\nDQLITE_SECRET=\(secret)").node.secret == Array(secret.utf8))
        }
    }
}
