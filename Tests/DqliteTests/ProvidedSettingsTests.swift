import TestTraits
import Testing

@testable import Dqlite

/// Tests the order of the providers without the trait `ConfigurationSupport`.
@Suite(.exclusive) struct ProvidedSettingsTests {
    private func read(_ providers: [String: String]...) -> DqliteConfiguration {
        let provided = ProvidedSettings { key, _ in
            providers.firstIndex { $0[key] != nil }.map { (providers[$0][key]!, $0) }
        }
        var configuration = DqliteConfiguration(variables: [:], fallbacks: provided.sources)
        configuration.problem = provided.problem ?? configuration.problem
        return configuration
    }

    @Test func firstProviderWinsWhateverTheSpelling() {
        let (file, variables) = (["s3Region": "file"], ["s3_region": "variable"])
        #expect(self.read(variables, file).node.continuousBackup.s3.region == "variable")
        #expect(self.read(file, variables).node.continuousBackup.s3.region == "file")
        #expect(self.read(file.merging(variables) { $1 }).problem?.contains("DQLITE_S3_REGION") == true)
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

    @Test func firstProviderDecidesHowTheNodeStarts() {
        let file = ["address": "127.0.0.1:1", "members": "a:1", "memberCount": "3"]
        #expect(self.read(["join": "b:1"], file).node.start == .join([.hostname("b", port: 1)], role: .voter))
        #expect(self.read(["members": "b:1"], file).node.start == .membersNamed([.hostname("b", port: 1)], count: 3))
    }
}
