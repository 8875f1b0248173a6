#if ConfigurationSupport
    public import Configuration

    extension DqliteConfiguration {
        /// Creates the configuration that a reader of swift-configuration describes. This needs the package trait
        /// `ConfigurationSupport`.
        ///
        /// Each key is the name of a variable in camel case, without its prefix: `tlsCertificate` sets
        /// `DQLITE_TLS_CERTIFICATE`. A list can be an array. `data` is required, so that a wrong scope does not create
        /// an empty database.
        ///
        /// The first provider that has a key wins. Two keys for one setting are an error, even in different providers.
        /// Examples are `join` and `members`, `secret` and `secretFile`, and two spellings with different values.
        ///
        /// If a value is invalid, ``DqliteDatabase/run()`` fails, and names its variable.
        ///
        /// - Parameter reader: A reader for the scope of these keys, such as `config.scoped(to: "dqlite")`.
        public init(reader: ConfigReader) {
            let snapshot: ConfigSnapshotReader = reader.snapshot()
            let provided = ProvidedSettings { name, isSecret in
                snapshot.text(of: ConfigKey(name.split(separator: ".").map { String($0) }), isSecret)
            }
            self.init(variables: provided.variables)
            self.problem = provided.problem ?? self.problem
            guard self.problem == nil else { return }
            if !provided.has("DQLITE_DATA") {
                self.problem = """
                    the ConfigReader has no key "data"; set it to the data directory, and pass a reader for its \
                    scope, such as config.scoped(to: "dqlite")
                    """
            }
        }
    }

    extension ConfigSnapshotReader {
        /// Returns the value as it would appear in a variable, or `nil` if no provider has the key.
        fileprivate func text(of key: ConfigKey, _ isSecret: Bool) -> String? {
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
