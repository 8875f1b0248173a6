package import DqliteProtocol
import DqliteWire

extension FramesCommand {
    /// Decodes the pages of a log entry with the generated decoders, which the engine does not use.
    package init(entry: [UInt8]) throws {
        func decode<Command: DqliteMessage>(_ bytes: [UInt8]) throws -> Command {
            try bytes.withUnsafeBytes { bytes in
                var reader = WordReader(bytes, message: Command.messageName)
                return try Command(dqlite: &reader, revision: 0)
            }
        }
        self = try decode((try? decode(entry) as WritesCommand)?.frames ?? entry)
    }
}
