/// An error that prevents a node from starting, stops it, or rejects an operation.
public struct DqliteNodeError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of an error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        enum Kind: String {
            case invalidConfiguration, address, dataDirectory, locked, identity, engine, stopped, cluster, backup
        }
        private let kind: Kind
        init(_ kind: Kind) { self.kind = kind }

        /// The configuration is invalid.
        public static let invalidConfiguration = Code(.invalidConfiguration)
        /// The address cannot be resolved or bound, or other machines can reach it, which the configuration does not
        /// allow.
        public static let address = Code(.address)
        /// The data directory is unusable.
        public static let dataDirectory = Code(.dataDirectory)
        /// Another node uses the data directory, in this process or another one.
        public static let locked = Code(.locked)
        /// The data directory belongs to a node with another ID.
        public static let identity = Code(.identity)
        /// The log or the databases have failed, this node's cluster conflicts with that of another node, or the
        /// requested database is unavailable.
        public static let engine = Code(.engine)
        /// The cluster rejected an operation, or its outcome is unknown.
        public static let cluster = Code(.cluster)
        /// The node is not running, or it has already run.
        public static let stopped = Code(.stopped)
        /// The file of a backup cannot be written.
        public static let backup = Code(.backup)

        public var description: String { self.kind.rawValue }
    }

    /// The kind of the error.
    public var code: Code
    /// A description of the problem and of its solution, in one line.
    public var message: String
    var cause: Cause = .other

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    public var description: String { self.message }
}

extension DqliteNodeError {
    /// Combines the faults of settings, so that an operator can correct all of them before the next start.
    init(_ faults: [DqliteNodeError]) {
        guard faults.count != 1 else {
            self = faults[0]
            return
        }
        let list: [String] = faults.enumerated().map { "(\($0.offset + 1)) \($0.element.message)" }
        self.init(.invalidConfiguration, "the settings have \(faults.count) faults: \(list.joined(separator: "; "))")
    }
}
