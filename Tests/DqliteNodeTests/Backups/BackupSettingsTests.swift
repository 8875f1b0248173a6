import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct BackupSettingsTests {
    private static let keys = ["AWS_ACCESS_KEY_ID": "ID", "AWS_SECRET_ACCESS_KEY": "se/cret"]

    // `date -u -d 2026-03-01T02:15:00Z +%s` prints 1772331300.
    @Test(arguments: [
        "2026-03-01T02:15:00Z", "2026-03-01t02:15z", "2026-03-01 03:15:00+01", "2026-02-28T20:45:00.0009-05:30",
        "2026-03-01 03:15:00 +0100", " 2026-03-01 02:15:00 UTC\n",
    ]) func timeHasAZone(text: String) {
        #expect(DqliteBackupTime(text)?.milliseconds == 1_772_331_300_000)
        #expect(DqliteBackupTime(text)?.description == "2026-03-01T02:15:00.000Z")
    }

    @Test(arguments: [
        "2026-03-01T02:15:00", "2026-03-01", "2026-02-30T02:15Z", "2026-03-01T25:00Z", "2026-03-01T02:15+25", "",
    ])
    func unclearTimeIsRejected(text: String) { #expect(DqliteBackupTime(text) == nil) }

    @Test func locationIsADirectoryOrABucket() {
        #expect(BackupLocation("s3://b") == .s3(bucket: "b", prefix: ""))
        #expect(BackupLocation("S3://b//p/q/") == .s3(bucket: "b", prefix: "p/q/"))
        #expect(BackupLocation("./a:b") == .directory("./a:b"))
        for text in [
            "s3:/b/p", "s3://", "gs://b", "https://b/p", "s3://b/../c", "s3://id:se/cret@b", "s3://b?key=se/cret",
        ] {
            let error = #expect(throws: DqliteNodeError.self) {
                try DqliteNodeConfiguration.ContinuousBackup(location: text).makeStorage()
            }
            #expect(
                error?.message.contains("must be a directory, or s3://") == true
                    && error?.message.contains("cret") == false)
        }
    }

    @Test func onlyANamedServerIsContacted() throws {
        func bucket(_ name: String = "b", _ variables: [String: String]) throws -> S3Bucket {
            try S3Bucket(name, .init()) { variables[$0] ?? Self.keys[$0] }
        }
        func url(_ name: String = "b", _ variables: [String: String]) throws -> String {
            try bucket(name, variables).origin + bucket(name, variables).path
        }
        #expect(try url("b", ["AWS_REGION": "eu-west-1"]) == "https://b.s3.eu-west-1.amazonaws.com")
        #expect(try url("b.c", ["AWS_DEFAULT_REGION": "eu-west-1"]) == "https://s3.eu-west-1.amazonaws.com/b.c")
        #expect(
            try url("b", ["AWS_REGION": "r", "AWS_ENDPOINT_URL": "\"http://[::1]:9000/\""]) == "http://[::1]:9000/b")
        #expect(try url("b", ["AWS_ENDPOINT_URL_S3": "https://{bucket}.example.com"]) == "https://b.example.com")
        #expect(try url("b", ["AWS_ENDPOINT_URL": "https://h/storage/v1/s3/"]) == "https://h/storage/v1/s3/b")
        #expect(try url("b", ["AWS_REGION": "us-gov-west-1"]) == "https://b.s3.us-gov-west-1.amazonaws.com")
        for variables in [
            ["AWS_REGION": "cn-north-1"], ["AWS_REGION": "eusc-de-east-1"], ["AWS_ENDPOINT_URL": "https://h/../x"],
            ["AWS_ENDPOINT_URL": "https://h/x?key=se/cret"],
            [:], ["AWS_REGION": "example.com/"], ["AWS_ENDPOINT_URL": "example.com"],
            ["AWS_ENDPOINT_URL": "https://ID:se/cret@example.com"],
            ["AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": ""],
        ] as [[String: String]] {
            let error = #expect(throws: DqliteNodeError.self) { try bucket("b", variables) }
            #expect(error?.message.contains("cret") == false)
        }
    }

    @Test(arguments: [
        "[default]\r\naws_access_key_id = ID\r\naws_secret_access_key = se/cret=\r\n[b]\r\naws_access_key_id = X\r\n",
        "\u{FEFF}[backup]\n; a comment\nregion=r\naws_access_key_id=ID\naws_secret_access_key=se/cret=",
        "export AWS_ACCESS_KEY_ID='ID'\nAWS_SECRET_ACCESS_KEY=\"se/cret=\" # new\nAWS_SESSION_TOKEN=\n",
        "[default] # work\naws_access_key_id: ID\naws_secret_access_key : se/cret=\n[b]\nmy-key = 1\n  nested\n",
    ]) func keysFileIsReadAsPeopleSaveIt(text: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try Data(text.utf8).write(to: URL(filePath: path + "/keys"))
            let keys = try S3Bucket.keys(inFile: path + "/keys")
            #expect(keys.id == "ID" && keys.secret == "se/cret=" && keys.token == nil)
            #expect(!"\(keys) \(String(reflecting: keys))".contains("cret"))
        }
    }

    @Test func namedProfileIsUsed() async throws {
        try await withTemporaryDirectoryAsync { path in
            let text = ["default", "backup"].map { "[\($0)]\naws_access_key_id=\($0)\naws_secret_access_key=s\n" }
            try Data(text.joined().utf8).write(to: URL(filePath: path + "/keys"))
            var settings = DqliteNodeConfiguration.S3()
            (settings.keysFile, settings.region) = (path + "/keys", "eu-west-1")
            #expect(try await S3Bucket("b", settings) { ["AWS_PROFILE": "backup"][$0] }.keys().id == "backup")
            // The node starts, because a timer may still write the file.
            let bucket = try S3Bucket("b", settings) { ["AWS_PROFILE": "x"][$0] }
            let error = await #expect(throws: DqliteNodeError.self) { try await bucket.keys() }
            #expect(error?.message.hasPrefix("the profile \"x\" of") == true)
        }
    }
}
