import TestTraits
import Testing

@testable import Dqlite

/// Tests the keys of a reader without the trait `ConfigurationSupport`.
@Suite(.exclusive) struct ProvidedSettingsTests {
    private func read(_ providers: [String: String]...) -> DqliteConfiguration {
        let provided = ProvidedSettings { key, _ in providers.compactMap { $0[key] }.first }
        var configuration = DqliteConfiguration(variables: provided.variables)
        configuration.problem = provided.problem ?? configuration.problem
        return configuration
    }

    @Test(arguments: [
        ("s3Region", "s3_region", "two values for DQLITE_S3_REGION"), ("secretFile", "secret", "DQLITE_SECRET_FILE"),
        ("previousSecretFile", "previousSecret", "DQLITE_PREVIOUS_SECRET_FILE"), ("join", "members", "not both"),
    ])
    func twoKeysForOneSettingAreAnError(first: String, second: String, problem: String) {
        #expect(self.read([first: "a:1"], [second: "b:1"]).problem?.contains(problem) == true)
    }

    @Test(arguments: [
        ("permissionsFile", "permissions"), ("continuousBackup.location", "backupTo"), ("backup-to", "backupTo"),
        ("backup_dir", "backupDir"),
    ])
    func otherNameOfASafeguardIsAnError(wrong: String, right: String) {
        #expect(self.read([wrong: "path"]).problem?.hasSuffix(#"rename it to "\#(right)""#) == true)
        // A provider of variables answers for several spellings.
        #expect(self.read([wrong: "path", right: "path"]).problem == nil)
    }

    @Test func providerCanOverrideOnlyTheMembers() {
        let file = ["address": "127.0.0.1:1", "members": "a:1", "memberCount": "3"]
        #expect(self.read(["members": "b:1"], file).node.start == .membersNamed([.hostname("b", port: 1)], count: 3))
    }
}
