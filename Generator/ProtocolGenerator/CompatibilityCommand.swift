import ArgumentParser
import Foundation

/// The `check` command, which compares the schema with the released schema.
struct CompatibilityCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Checks that the schema is compatible with the released protocol.",
        discussion: """
            An error is a change that released versions would misread. A warning is a rename, which breaks only source \
            code that uses the generated types, or a removal with `reserved`. A note is an addition.

            Fields are matched by number, and messages by name. A field with another name but the same type and form \
            was renamed, unless the old name still exists. A renamed message counts as removed, so record the lock \
            after such a rename.
            """)

    @OptionGroup var input: SchemaOptions

    @Flag(help: "Treat renames and removals as errors.")
    var strict = false

    @Option(help: "The lock file.", completion: .file())
    var lock = "schema/schema.lock"

    func run() throws {
        let schema = try self.input.schema()
        guard let text = try? String(contentsOfFile: self.lock, encoding: .utf8) else {
            FileHandle.standardError.write(
                Data("\(self.lock):1:1: error: cannot read this file; scripts/check-schema --record writes it\n".utf8))
            throw ExitCode.failure
        }
        let findings: [Compatibility.Finding]
        do {
            findings = Compatibility.findings(lock: try LockReader.schema(from: text, name: self.lock), schema: schema)
        } catch {
            FileHandle.standardError.write(Data((error.description + "\n").utf8))
            throw ExitCode.failure
        }
        let report = findings.map { finding in
            let kind =
                switch finding.severity {
                case .breaksWire: "error"
                case .breaksSource, .removal: self.strict ? "error" : "warning"
                case .addition: "note"
                }
            return "\(finding.position): \(kind): \(finding.message)\n"
        }
        FileHandle.standardError.write(Data(report.joined().utf8))

        let errors = findings.count { $0.severity == .breaksWire || self.strict && $0.severity != .addition }
        guard errors == 0 else {
            FileHandle.standardError.write(
                Data("\(self.lock): the schema is not compatible with the released protocol\n".utf8))
            throw ExitCode.failure
        }
        if Lock.text(of: schema) == text {
            print("The schema matches \(self.lock).")
        } else {
            print("The schema is compatible with \(self.lock). Record the additions when you release them.")
        }
    }
}
