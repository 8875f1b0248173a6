#if ConfigurationSupport
    import Configuration
    import TestTraits
    import Testing

    @testable import Dqlite

    @Suite(.exclusive) struct ConfigReaderTests {
        private static let members = ["127.0.0.1:9001", "127.0.0.1:9002", "127.0.0.1:9003"]

        private func read(_ providers: any ConfigProvider..., scope: ConfigKey = "dqlite") -> DqliteConfiguration {
            DqliteConfiguration(reader: ConfigReader(providers: providers).scoped(to: scope))
        }

        @Test func readsValuesOfEachType() {
            let configuration = self.read(
                InMemoryProvider(values: [
                    "dqlite.data": "/var/lib/notes", "dqlite.address": "127.0.0.1:9001", "dqlite.callTimeout": "10s",
                    "dqlite.members": ConfigValue(.stringArray(Self.members), isSecret: false),
                    "dqlite.failureDomain": 3, "dqlite.restored": true,
                ]))
            #expect(configuration.problem == nil)
            #expect(configuration.node.dataDirectory == "/var/lib/notes")
            #expect(configuration.node.start == .members((9001...9003).map { .hostname("127.0.0.1", port: $0) }))
            #expect(configuration.callTimeout == .seconds(10))
            #expect(configuration.node.failureDomain == 3 && configuration.node.isRestored)
        }

        @Test func firstProviderWinsWhateverTheType() {
            let configuration = self.read(
                InMemoryProvider(values: ["dqlite.weight": 7]),
                EnvironmentVariablesProvider(environmentVariables: ["DQLITE_DATA": "notes", "DQLITE_WEIGHT": "8"]))
            #expect(configuration.problem == nil)
            #expect(configuration.node.weight == 7 && configuration.node.dataDirectory == "notes")
        }

        @Test func twoSpellingsWithDifferentValuesAreAnError() {
            let file = InMemoryProvider(values: ["dqlite.data": "notes", "dqlite.s3Region": "file"])
            let variables = EnvironmentVariablesProvider(environmentVariables: [
                "DQLITE_DATA": "notes", "DQLITE_S3_REGION": "variable",
            ])
            #expect(self.read(variables).node.continuousBackup.s3.region == "variable")
            #expect(self.read(variables, file).problem?.contains("two values for DQLITE_S3_REGION") == true)
        }

        /// swift-configuration derives the names of variables from the keys.
        @Test(arguments: Setting.all.map(\.variable))
        func everyVariableKeepsItsName(variable: String) {
            let variables = ["DQLITE_DATA": "notes"].merging([variable: "DQLITE_SECRET=x"]) { $1 }
            let configuration = self.read(EnvironmentVariablesProvider(environmentVariables: variables))
            let expected = DqliteConfiguration(variables: variables)
            #expect(configuration.problem == expected.problem)
            #expect(configuration.node.secret == expected.node.secret)
            #expect(expected.problem != nil || expected.node.secret != nil)
        }

        @Test func wrongScopeAndWrongTypeAreErrors() {
            let values: [AbsoluteConfigKey: ConfigValue] = ["dqlite.data": "notes", "dqlite.address": "127.0.0.1:9001"]
            func problem(_ key: AbsoluteConfigKey, _ content: ConfigContent, scope: ConfigKey = "dqlite") -> String {
                let all = values.merging([key: ConfigValue(content, isSecret: false)]) { $1 }
                return self.read(InMemoryProvider(values: all), scope: scope).problem ?? ""
            }
            #expect(problem("dqlite.members", .stringArray(Self.members)) == "")
            #expect(problem("dqlite.members", .stringArray(Self.members), scope: "db").contains(#"no key "data""#))
            #expect(problem("dqlite.members", .intArray([9001, 9002])).contains("DQLITE_MEMBERS"))
        }
    }
#endif
