package import DqliteProtocol
import DqliteWire

/// Decodes the pages of log entries with the generated decoders, which the engine does not use.
package struct BatchReader: Sendable {
    private struct MissingPart: Error {}

    private var parts: [String: [(command: FramesCommand, index: UInt64)]] = [:]

    package init() {}

    /// Returns all pages of a batch if the entry completes it, and the index of its first entry.
    package mutating func add(
        _ entry: [UInt8], at index: UInt64 = 0
    ) throws -> (command: FramesCommand, first: UInt64)? {
        func decode<Command: DqliteMessage>(_ bytes: [UInt8]) throws -> Command {
            try bytes.withUnsafeBytes { bytes in
                var reader = WordReader(bytes, message: Command.messageName)
                return try Command(dqlite: &reader, revision: 0)
            }
        }
        let part = (try? decode(entry)) ?? PartCommand(position: 0, partCount: 1, command: entry)
        var command: FramesCommand = try decode((try? decode(part.command) as WritesCommand)?.frames ?? part.command)
        let earlier = self.parts.removeValue(forKey: command.name).flatMap { part.position == 0 ? nil : $0 } ?? []
        guard earlier.count == part.position else { throw MissingPart() }
        guard part.position + 1 == part.partCount else {
            self.parts[command.name] = earlier + [(command, index)]
            return nil
        }
        command.pageNumbers = earlier.flatMap(\.command.pageNumbers) + command.pageNumbers
        command.pages = earlier.flatMap(\.command.pages) + command.pages
        return (command, earlier.first?.index ?? index)
    }
}
