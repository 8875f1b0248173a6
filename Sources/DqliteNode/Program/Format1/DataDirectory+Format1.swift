import DqliteFiles
import DqliteLog
import Logging

extension DataDirectory {
    /// Whether the directory must be converted before its log can be used.
    var hasFormat1: Bool {
        get throws(DqliteNodeError) { try self.identityBytes().flatMap(Format1.identity) != nil }
    }

    /// The path of an empty file, with which a converted node may run without a secret.
    var secretExemption: String { self.path + "/without-secret" }

    /// Converts the directory if necessary, and returns the settings with which its node greets other nodes.
    ///
    /// Clusters of format 1 had no secrets, and must start with their old command lines. A converted node therefore
    /// needs no secret until its first start with a secret or on a loopback address.
    func prepare(_ node: Greeter.Node, log: LogConfiguration, logger: Logger) throws -> Greeter.Node {
        try self.checkHasNoUnfinishedImport()
        try Format1Conversion(directory: self).run(log, logger: logger)
        guard try Files.exists(self.secretExemption) else { return node }
        guard node.needsSecret, node.secret == nil else {
            try Files.removeTree(self.secretExemption)
            try Files.syncDirectory(self.path)
            return node
        }
        logger.warning(
            """
            Accepting other nodes without a secret, as before the upgrade; set the same secret on all nodes \
            (--secret-file or DQLITE_SECRET)
            """)
        var node = node
        node.needsSecret = false
        return node
    }
}
