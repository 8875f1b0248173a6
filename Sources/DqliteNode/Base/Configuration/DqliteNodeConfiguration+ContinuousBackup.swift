extension DqliteNodeConfiguration {
    /// A backup of the changes of all databases, from which ``DqliteBackupReader`` restores any stored moment.
    /// `docs/backups.md` describes it.
    ///
    /// Only the leader stores changes, so give all nodes the same settings.
    ///
    /// Changes beyond 8 MiB wait for their upload in a temporary file in the leader's data directory. If that disk is
    /// nearly full, the leader keeps up to 64 MiB in memory instead, and stores restore points ten times as often. It
    /// compresses about 40 MB per second on one processor, and stores changes beyond 8 MiB for each second of the
    /// ``interval`` uncompressed. The system's zlib roughly halves text and indexes.
    ///
    /// While the leader uploads a large database that is new or was rewritten, restore points cover only the other
    /// databases. The same applies while a database is damaged on the leader. Its last stored state does not expire
    /// meanwhile.
    ///
    /// One jump of the leader's clock expires at most an eighth of the ``retention`` early. A long shutdown looks like
    /// such a jump, so the restore points before it stay longer.
    public struct ContinuousBackup: Sendable {
        /// A directory or `s3://BUCKET/PREFIX`. The default, `nil`, turns the backup off unless ``storage`` is set.
        ///
        /// The node creates the directory, but not its parents. S3 needs the trait `S3` of the package.
        public var location: String?
        /// A storage of your own. If it is set, ``location`` only names it in messages.
        public var storage: (any DqliteBackupStorage)?
        /// The time between two stored moments: at least 100 milliseconds.
        public var interval = Duration.seconds(10)
        /// How long a moment can be restored: at least 1 second.
        public var retention = Duration.seconds(7 * 86400)
        /// How to reach S3.
        public var s3 = S3()
        package var sizes = Sizes()

        /// Creates the default settings for a location.
        public init(location: String? = nil) { self.location = location }

        /// Numbers of pages, which tests make small.
        package struct Sizes: Sendable {
            /// The number of pages in a part. A whole part must fit into memory, so a reader rejects a compressed part
            /// that is larger than the default.
            package var part = 2048
            /// Up to this size, a round has all pages of a new database. A larger one gets a base.
            package var smallDatabase = 4096
            /// A round avoids more pages than these, if a base can replace them.
            package var largeChange = 65536
            /// A database gets a base when its rounds have more pages than these, and have outgrown the database.
            package var changesPerBase = 16384

            /// Sizes with which a database of some hundred kilobytes uses every mechanism.
            package static let small = Sizes(part: 16, smallDatabase: 32, largeChange: 128, changesPerBase: 256)
        }
    }

    /// How to reach S3, or another server with its protocol. Each property that is `nil` has the value of the usual
    /// variable of S3 tools. The node contacts only the server that they name, and never a metadata service.
    public struct S3: Sendable {
        /// The keys of an account. Their description shows none of them.
        public struct Keys: Sendable, CustomStringConvertible, CustomReflectable {
            let id: String
            let secret: String
            let token: String?

            /// Creates keys. Only temporary ones have a token.
            public init(id: String, secret: String, token: String? = nil) {
                self.id = id
                self.secret = secret
                self.token = token
            }

            public var description: String { "keys for S3" }
            public var customMirror: Mirror { Mirror(self, children: []) }
        }

        /// The URL of the server, such as `https://s3.example.com` (`AWS_ENDPOINT_URL`). The bucket follows the
        /// path, unless the URL contains `{bucket}`. Without a URL, the server is that of AWS in ``region``.
        public var endpoint: String?
        /// The region of the bucket (`AWS_REGION`). With an ``endpoint``, the default is `us-east-1`.
        public var region: String?
        /// A PEM file with the authorities of the server's certificate (`AWS_CA_BUNDLE`), instead of the system's.
        public var ca: String?
        /// A file with the credentials, which is read for each request. It has lines such as `export
        /// AWS_ACCESS_KEY_ID=…`, or the format of `~/.aws/credentials`, where `AWS_PROFILE` chooses the profile.
        /// Without it and without ``keys``, the credentials come from `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, and
        /// `AWS_SESSION_TOKEN`.
        public var keysFile: String?
        /// Returns the keys for each request, such as temporary ones that it renews.
        public var keys: (@Sendable () async throws -> Keys)?

        /// Creates the default settings.
        public init() {}
    }
}

extension DqliteNodeConfiguration.ContinuousBackup {
    var isEnabled: Bool { self.storage != nil || self.location != nil }
}
