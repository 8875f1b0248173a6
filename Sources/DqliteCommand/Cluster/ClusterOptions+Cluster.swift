import ArgumentParser
import DqliteClient
import Logging

extension ClusterFlags {
    /// Runs `body`, and turns its `DqliteError` into a message for the terminal.
    func withCluster<Value>(_ body: (DqliteCluster) async throws -> Value) async throws -> Value {
        let logger = Logger(label: "dqlite") { _ in SwiftLogNoOpLogHandler() }
        do {
            return try await body(
                DqliteCluster(
                    members: self.members.flatMap(\.list), configuration: try self.connection(), logger: logger))
        } catch let error as DqliteError {
            let message = error.server?.message ?? error.message ?? "\(error.code)"
            throw Refusal(message.split(separator: "\n").map { Terminal.safe(String($0)) }.joined(separator: "\n"))
        }
    }

    /// Returns these flags with the addresses of some members too, because the given nodes may be the next to fail.
    func adding(_ addresses: [String]) -> Self {
        var flags = self
        flags.members += addresses.compactMap { Addresses(argument: $0) }
        return flags
    }

    /// Shows a report again and again, at most once per second.
    ///
    /// - Parameters:
    ///   - report: Returns the text, and the addresses of the members.
    ///   - failure: Returns the line of JSON for the reason why there is no report.
    func watch(
        in format: StatusFormat, _ report: (Self) async throws -> (String, [String]),
        failure: (String) throws -> String
    ) async throws {
        var addresses: [String] = []
        while true {
            let next = ContinuousClock.now + .seconds(1)
            var text: String
            do {
                (text, addresses) = try await report(self.adding(addresses))
            } catch let refusal as Refusal {
                text = format == .json ? try failure(refusal.description) : "\(refusal)\n"
            }
            if format == .table { text = Terminal.isOutput ? "\u{1b}[H\u{1b}[2J" + text : text + "\n" }
            try show(text)
            try await Task.sleep(until: next)
        }
    }
}

extension DqliteCluster {
    /// Returns the member that the user has named by its address or its ID.
    func member(named name: String) async throws -> DqliteClusterStatus.Member {
        let status = try await self.statusWithLeader()
        if let member = status.member(named: name) { return member }
        let members = status.members.map { "\n  \($0.id) at \(Terminal.safe($0.address))" }
        throw Refusal("\(Terminal.safe(name)) is neither the address nor the ID of a member:" + members.joined())
    }
}

extension DqliteClusterStatus.Member {
    var name: String { "\(self.id) at \(Terminal.safe(self.address))" }
}

/// The reason why a command has changed nothing.
struct Refusal: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// The forms in which commands show the state of a cluster.
enum StatusFormat: String, ExpressibleByArgument, CaseIterable {
    case table
    case json
}
