#if ConfigurationSupport
    public import Configuration
    import DqliteNode

    extension DqliteConfiguration {
        /// Creates the configuration that a reader of swift-configuration describes. This needs the package trait
        /// `ConfigurationSupport`.
        ///
        /// Each key is the name of a variable in camel case, without its prefix: `tlsCertificate` sets
        /// `DQLITE_TLS_CERTIFICATE`. A list can be an array. `data` is required, and `address` needs `members` or
        /// `join`, so that a wrong scope or a misspelled key does not create a cluster of one.
        ///
        /// If a value is invalid, ``DqliteDatabase/run()`` fails, and names its variable.
        ///
        /// - Parameter reader: A reader for the scope of these keys, such as `config.scoped(to: "dqlite")`.
        public init(reader: ConfigReader) {
            let snapshot: ConfigSnapshotReader = reader.snapshot()
            var variables: [String: String] = [:]
            for setting in Setting.all { variables[setting.variable] = snapshot.text(of: setting) }
            self.init(variables: variables)
            guard self.problem == nil else { return }
            if variables["DQLITE_DATA", default: ""].isEmpty {
                self.problem = """
                    the ConfigReader has no key "data"; set it to the data directory, and pass a reader for its \
                    scope, such as config.scoped(to: "dqlite")
                    """
            } else if !variables["DQLITE_ADDRESS", default: ""].isEmpty, self.node.start == .automatic {
                self.problem = """
                    the ConfigReader has the key "address", but neither "members" nor "join"; check their spelling, \
                    or set "members" to that address to run alone
                    """
            }
        }
    }

    extension ConfigSnapshotReader {
        /// Returns the value as it would appear in a variable, or `nil` if no provider has the key.
        fileprivate func text(of setting: Setting) -> String? {
            let words: [Substring] = setting.variable.dropFirst("DQLITE_".count).split(separator: "_")
            let capitalized: [String] = words.dropFirst().map { $0.prefix(1) + $0.dropFirst().lowercased() }
            let isSecret: Bool = setting.variable.hasSuffix("_SECRET")
            let text: String? = self.text(of: ConfigKey([words[0].lowercased() + capitalized.joined()]), isSecret)
            // A provider of variables finds no end of a word after a digit, so `s3Region` is DQLITE_S3REGION for it.
            guard text == nil, words.dropLast().contains(where: { $0.last?.isNumber == true }) else { return text }
            return self.text(of: ConfigKey([words.joined(separator: "_").lowercased()]), isSecret)
        }

        private func text(of key: ConfigKey, _ isSecret: Bool) -> String? {
            // A reader treats a value of another type as missing, so ask for each type.
            if let text = self.string(forKey: key, isSecret: isSecret) { return text }
            if let number = self.int(forKey: key, isSecret: isSecret) { return String(number) }
            if let number = self.double(forKey: key, isSecret: isSecret) { return String(number) }
            if let flag = self.bool(forKey: key, isSecret: isSecret) { return String(flag) }
            if let texts = self.stringArray(forKey: key, isSecret: isSecret) { return texts.joined(separator: ",") }
            // No setting accepts numbers in an array, but its error should say so.
            return self.intArray(forKey: key, isSecret: isSecret)?.description
        }
    }
#endif
