import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Compares the manual with the code. To rewrite its table of settings, set `DQLITE_RECORD=1`.
@Suite(.exclusive) struct SettingsManualTests {
    private static let root = URL(filePath: #filePath + "/../../../..").standardized

    /// The settings that most users need, which the manual lists first.
    private static let usual = [
        "data-dir", "address", "members", "tls-certificate", "tls-key", "tls-ca", "backup-to", "http", "log-level",
        "settings-file",
    ]

    private static var tables: String {
        var defaults = NodeSettings.program
        defaults.node.storage.memory.bytes = nil
        defaults.node.limits.memory.bytes = nil
        func table(_ title: String, _ settings: [Setting]) -> String {
            let rows = settings.map { setting in
                let names = [setting.flag, setting.variable].compactMap { $0 }.map { "`\($0)`" }.joined(
                    separator: "<br>")
                let choices = setting.choices.isEmpty ? "" : " Values: \(setting.choices.joined(separator: ", "))."
                let help = setting.help.replacing(/--[a-z0-9-]+|DQLITE_[A-Z0-9_=]+/) { "`\($0.output)`" }
                let property = setting.property.map { "`\($0)`" } ?? ""
                return "| \(names) | \(setting.show(defaults) ?? "") | \(help)\(choices) | \(property) |\n"
            }
            return "### \(title)\n\n| Flag and variable | Default | Meaning | Property |\n| --- | --- | --- | --- |\n"
                + rows.joined()
        }
        let first = table("The usual ones", Self.usual.map { name in Setting.all.first { $0.name == name }! })
        let others = Setting.groups.map { table($0.title, $0.settings.filter { !Self.usual.contains($0.name) }) }
        return ([first] + others).joined(separator: "\n")
    }

    @Test func tablesListAllSettings() throws {
        try DocumentationPage.expect(Self.tables, in: "docs/settings.md")
    }

    @Test func manualListsAllMetrics() throws {
        let sources = Self.root.appending(path: "Sources/DqliteNode").path(percentEncoded: false)
        var labels: Set<Substring> = []
        for file in try FileManager.default.subpathsOfDirectory(atPath: sources) where file.hasSuffix(".swift") {
            let text = try String(contentsOfFile: sources + "/" + file, encoding: .utf8)
            guard text.contains("import Metrics") || text.contains("Figure(") else { continue }
            labels.formUnion(text.matches(of: /label: "(dqlite_\w+)"/).map(\.1))
        }
        let page = try String(contentsOf: Self.root.appending(path: "docs/monitoring.md"), encoding: .utf8)
        let listed = page.matches(of: /\| `(dqlite_\w+)` \|/).map(\.1)
        #expect(!labels.isEmpty && labels == Set(listed))
    }

    @Test func manifestHasValidSettings() throws {
        let manifest = Self.root.appending(path: "Examples/Deployment/kubernetes.yaml")
        let text = try String(contentsOf: manifest, encoding: .utf8)
        for address in ["10.0.0.1", "fd00::1"] {
            var variables: [String: String] = [:]
            for match in text.matches(of: /name: (DQLITE_\w+), value: "(.*)"/) {
                variables[String(match.1)] = String(match.2).replacing("$(POD_IP)", with: address)
            }
            let settings = try NodeSettings.program(flags: [:], variables: variables)
            try settings.node.validate()
            // A forwarded port arrives on the pod's loopback address.
            #expect(settings.node.address.host == "::" && settings.node.advertisedAddress?.host == address)
            #expect(settings.memberCount == 3 && settings.warnings.isEmpty)
            var s3 = settings.node.continuousBackup.s3
            #expect(s3.keysFile == "/etc/dqlite-s3/keys" && text.contains("name: s3, mountPath: /etc/dqlite-s3,"))
            s3.keysFile = Self.root.appending(path: "Examples/Deployment/s3.env").path
            #expect(try S3Bucket("b", s3) { _ in nil }.origin == "https://b.s3.eu-central-1.amazonaws.com")
        }
    }
}
