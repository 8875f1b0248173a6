import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the installation of the program, and the settings in `Examples/Deployment`.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(2)))
struct DeploymentTests {
    private static let root = URL(filePath: #filePath + "/../../../..").standardized

    private static func install(_ program: String, in path: String) throws -> Int32 {
        let process = Process()
        process.executableURL = Self.root.appending(path: "scripts/install")
        process.arguments = ["/my tools", program]
        process.environment = ProcessInfo.processInfo.environment.merging(["DESTDIR": path]) { $1 }
        (process.standardOutput, process.standardError) = (FileHandle.nullDevice, FileHandle.nullDevice)
        try process.run()
        process.waitUntilExit()
        return process.terminationStatus
    }

    @Test(.realTime("other programs")) func scriptInstallsTheProgramWithCompletions() throws {
        try withTemporaryDirectory { path in
            let files = FileManager.default
            #expect(try Self.install(path + "/missing", in: path) != 0)
            #expect(try files.contentsOfDirectory(atPath: path) == [])
            #expect(try Self.install(Tool.url.path, in: path) == 0)
            let installed = URL(filePath: path + "/my tools/bin/dqlite")
            let sizes = try [installed, Tool.url].map { try Data(contentsOf: $0, options: .alwaysMapped).count }
            #expect(sizes[0] < sizes[1], "the program is not stripped")
            let run = try Process.run(installed, arguments: ["inspect", "--no-such-flag"])
            run.waitUntilExit()
            #expect(run.terminationReason == .exit && run.terminationStatus == 64)
            for (file, mark) in [
                ("bash-completion/completions/dqlite", "complete -o"),
                ("zsh/site-functions/_dqlite", "#compdef dqlite"),
                ("fish/vendor_completions.d/dqlite.fish", "complete -c 'dqlite'"),
            ] {
                let text = try String(contentsOfFile: path + "/my tools/share/" + file, encoding: .utf8)
                #expect(text.contains(mark) && text.contains("backup-dir"), "\(file)")
            }
        }
    }

    @Test func unitHasValidSettings() throws {
        let folder = Self.root.appending(path: "Examples/Deployment")
        let unit = try String(contentsOf: folder.appending(path: "dqlite.service"), encoding: .utf8)
        var flags = Dictionary(
            uniqueKeysWithValues: unit.matches(of: /\s--([a-z-]+) (\S+)/).map { (String($0.1), [String($0.2)]) })
        #expect(Set(flags.keys).isSubset(of: Setting.all.map(\.name)))
        flags["settings-file"] = [folder.appending(path: "settings").path]
        let settings = try NodeSettings.program(flags: flags, variables: [:])
        try settings.node.validate()
        let backups = try #require(settings.node.backups.directory)
        #expect(unit.contains("\nReadWritePaths=-\(backups)\n") && settings.warnings.isEmpty)

        let lines = try String(contentsOf: folder.appending(path: "s3.env"), encoding: .utf8).split(separator: "\n")
        let bucket = try S3Bucket("my-bucket", settings.node.continuousBackup.s3) { name in
            lines.first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
        }
        #expect(unit.contains("\nEnvironmentFile=-/etc/dqlite/s3.env\n"))
        #expect(bucket.host.hasPrefix("10.0.0.") && unit.contains("\nIPAddressAllow=localhost 10.0.0.0/24\n"))
    }
}
