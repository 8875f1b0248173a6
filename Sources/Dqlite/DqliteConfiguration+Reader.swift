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
        /// The first provider that has a setting wins, but `memberCount` can come from a later one than `members`.
        ///
        /// If a value is invalid, ``DqliteDatabase/run()`` fails, and names its variable.
        ///
        /// - Parameter reader: A reader for the scope of these keys, such as `config.scoped(to: "dqlite")`.
        public init(reader: ConfigReader) {
            let snapshot: ConfigSnapshotReader = reader.snapshot()
            let provided = ProvidedSettings { name, isSecret in
                let key = ConfigKey(name.split(separator: ".").map { String($0) })
                return snapshot.text(of: key, isSecret).map { ($0, reader.provider(of: key)) }
            }
            self.init(variables: [:], fallbacks: provided.sources)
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

    extension ConfigReader {
        /// Returns the position of the first provider that has a key.
        ///
        /// Some settings have several keys, and a reader has no API that tells which of them comes first. If a version
        /// of the library stores its providers elsewhere, this returns 0, and two values for a setting are an error.
        fileprivate func provider(of key: ConfigKey) -> Int {
            let mirror = Mirror(reflecting: self)
            let providers = mirror.descendant("storage", "provider", "storage", "providers") as? [any ConfigProvider]
            let scope = mirror.descendant("keyPrefix") as? AbsoluteConfigKey
            let whole: AbsoluteConfigKey = scope?.appending(key) ?? AbsoluteConfigKey(key)
            return providers?.firstIndex { provider in
                // A value of another type causes an error.
                do { return try provider.value(forKey: whole, type: .string).value != nil } catch { return true }
            } ?? 0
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
