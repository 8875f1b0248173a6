import ArgumentParser
import DqliteNode
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import UnixSignals

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// `dqlite node`, which runs a node until it receives SIGTERM or SIGINT.
struct NodeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Run a node.",
        discussion: """
            Prints the line "READY id=… pid=… address=…" to standard output when the node accepts requests, and logs \
            to standard error. To stop the node, send SIGTERM or SIGINT. It ignores SIGHUP.

            Each flag has an environment variable, such as DQLITE_MEMBERS for --members, and DQLITE_DATA for \
            --data-dir. Flags override variables. Write sizes as 4096, 64KiB, 256MiB, or 1GiB, and durations as \
            500ms, 30s, 10min, or 2h. The default memory limits follow the memory limit of the cgroup.
            """)

    @OptionGroup var flags: SettingFlags<AllSettings>
    @Flag(
        help: """
            Only check the settings and the files that they name, and exit. This changes nothing, and works beside a \
            running node.
            """)
    var check = false
    private var settings = NodeSettings.program

    private enum CodingKeys: CodingKey { case flags, check }

    mutating func validate() throws {
        do {
            self.settings = try NodeSettings.program(flags: self.flags.values, variables: Self.environment)
        } catch {
            throw ValidationError("\(error)")
        }
    }

    func run() async throws {
        DqliteNode.prepareProcess(for: self.settings.node, installsLogHandler: true)
        // With fewer event loops, concurrent requests share more system calls. Databases and the log have their own
        // threads.
        NIOSingletons.groupLoopCountSuggestion = max(1, System.coreCount / 2)
        var logger = Logger(label: "dqlite")
        if let level = self.settings.logLevel { logger.logLevel = level }
        self.settings.logWarnings(to: logger)
        let node = DqliteNode(configuration: self.settings.node, logger: logger)
        let group = ServiceGroup(
            services: [node], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
        let output = DqliteLogOutput(descriptor: STDOUT_FILENO)
        defer { output.flush() }
        do {
            if self.check {
                try await node.check()
                return output.write("The settings are valid.\n")
            }
            async let announced: Void = Self.announce(node, on: output, logger: logger)
            try await group.run()
            _ = try? await announced
        } catch {
            DqliteLogOutput.standardError.write("dqlite: \(error)\n")
            throw ExitCode.failure
        }
    }

    static var environment: [String: String] {
        var variables: [String: String] = [:]
        var next = environ
        while let entry = next.pointee {
            let parts = String(cString: entry).unicodeScalars
                .split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map { String($0) }
            if parts.count == 2 { variables[parts[0]] = parts[1] }
            next += 1
        }
        return variables
    }

    private static func announce(_ node: DqliteNode, on output: DqliteLogOutput, logger: Logger) async throws {
        try await node.waitUntilStarted()
        if let socket = Self.environment["NOTIFY_SOCKET"], !Systemd.reportStart(to: socket) {
            logger.warning("Cannot tell systemd that the node has started", metadata: ["socket": "\(socket)"])
        }
        let address = try await node.waitUntilReady()
        guard let id = node.status?.id else { return }
        output.write("READY id=\(id) pid=\(getpid()) address=\(address)\n")
    }
}
