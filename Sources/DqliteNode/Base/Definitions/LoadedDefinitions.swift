package import DqliteEngine
import Synchronization

/// The functions, collations, and extensions of a configuration. They are loaded once, when they are first needed.
package final class LoadedDefinitions: Sendable {
    private let code: [Definition]
    private let extensions: [DqliteExtension]
    private let loaded = Mutex<Definitions?>(nil)

    package static let none = LoadedDefinitions(code: [], extensions: [])

    private init(code: [Definition], extensions: [DqliteExtension]) {
        self.code = code
        self.extensions = extensions
    }

    package convenience init(_ configuration: DqliteNodeConfiguration) {
        self.init(
            code: configuration.functions.map(\.definition) + configuration.collations.map(\.definition),
            extensions: configuration.extensions)
    }

    var isEmpty: Bool { self.code.isEmpty && self.extensions.isEmpty }

    /// The definitions, or none if they are not loaded yet.
    var current: Definitions { self.loaded.withLock { $0 } ?? .none }

    /// Throws an error if a definition is invalid, or if an extension cannot be loaded. Blocks on disk I/O.
    package func check() throws(DqliteNodeError) { _ = try self.get() }

    /// Returns the definitions. The first call blocks on disk I/O.
    package func get() throws(DqliteNodeError) -> Definitions {
        do throws(EngineError) {
            return try self.loaded.withLock { loaded throws(EngineError) in
                if let loaded { return loaded }
                let extensions = self.extensions.map { ($0.path, $0.version.map { UInt64(max(1, $0)) }) }
                let definitions = try Definitions(self.code, extensions: extensions)
                loaded = definitions
                return definitions
            }
        } catch {
            throw DqliteNodeError(.invalidConfiguration, error.message)
        }
    }
}
