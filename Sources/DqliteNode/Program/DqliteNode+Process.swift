import Logging
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

extension DqliteNode {
    /// Changes the settings of the whole process that a node needs. Only the first call has an effect.
    package static func prepareProcess(for configuration: DqliteNodeConfiguration, installsLogHandler: Bool) {
        guard !self.isProcessPrepared.exchange(true, ordering: .relaxed) else { return }
        // Hooks send SIGHUP after renewing a certificate or rotating a log. The node rereads its files by itself.
        signal(SIGHUP, SIG_IGN)
        // The reader of the log may end before the node has opened its first socket.
        signal(SIGPIPE, SIG_IGN)
        self.raiseDescriptorLimit()
        if installsLogHandler { DqliteLogOutput.bootstrap() }
        guard !self.limitSQLiteMemory(to: configuration.storage.maximumSQLMemory) else { return }
        Logger(label: "dqlite").warning("Cannot limit the memory of SQLite; call prepareProcess before any use of it")
    }

    private static let isProcessPrepared = Atomic(false)

    /// Allows this process to open as many files as the system permits. The usual limit of 1024 is too low for many
    /// connections and databases.
    private static func raiseDescriptorLimit() {
        var limit = rlimit()
        #if canImport(Glibc)
            let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        #else
            let files = RLIMIT_NOFILE
        #endif
        guard getrlimit(files, &limit) == 0 else { return }
        #if canImport(Darwin)
            limit.rlim_max = min(limit.rlim_max, rlim_t(OPEN_MAX))
        #endif
        limit.rlim_cur = limit.rlim_max
        _ = setrlimit(files, &limit)
    }
}
