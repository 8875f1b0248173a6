#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

extension DqliteNodeConfiguration.Limits {
    /// Returns limits that leave enough file descriptors for the log if the process may open `descriptors` files.
    ///
    /// Each connection and each database needs a descriptor. If none were left, the log could not create its next file,
    /// and all writes would stop.
    func fitting(descriptors: Int) -> Self {
        // Reserve descriptors for the log, temporary files, and connections to other nodes.
        let available = descriptors - min(descriptors / 4, 512)
        // Connections whose purpose is not known yet have the same limit as those from clients, so each of the two
        // kinds gets half of the remaining descriptors.
        let others = min(self.peerConnections, available) + min(self.databases, available)
        guard self.connections > max(0, available - others) / 2 else { return self }
        var limits = self
        limits.databases = min(self.databases, max(1, descriptors / 4))
        limits.peerConnections = min(self.peerConnections, max(8, descriptors / 16))
        limits.connections = min(
            self.connections, max(1, (available - limits.databases - limits.peerConnections) / 2))
        return limits
    }

    /// The number of files that this process may open.
    static var descriptors: Int {
        var limit = rlimit()
        #if canImport(Glibc)
            let result = getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        #else
            let result = getrlimit(RLIMIT_NOFILE, &limit)
        #endif
        return result == 0 ? Int(clamping: limit.rlim_cur) : .max
    }
}
