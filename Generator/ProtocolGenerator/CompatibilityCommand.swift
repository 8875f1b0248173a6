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
            was renamed, unless the old name still exists. A renamed message counts as removed, so run \
            `scripts/check-schema --record` after such a rename.
            """)

    @OptionGroup var input: SchemaOptions

    @Flag(help: "Treat renames and removals as errors.")
    var strict = false

    @Option(help: "The descriptor set of the released schema.", completion: .file())
    var releasedSet: String

    @Option(help: "The directory of the released schema, for file names in errors.", completion: .directory)
    var releasedRoot: String

    func run() throws {
        let findings = try printingSchemaErrors {
            let schema = try Schema(contentsOf: self.input.descriptorSet, root: self.input.schemaRoot)
            let release = try Schema(contentsOf: self.releasedSet, root: self.releasedRoot, isReleased: true)
            return Compatibility.findings(release: release, schema: schema)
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
                Data("\(self.releasedRoot): the schema is not compatible with the released protocol\n".utf8))
            throw ExitCode.failure
        }
        print("The schema is compatible with \(self.releasedRoot).")
    }
}
