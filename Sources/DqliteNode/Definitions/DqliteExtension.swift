package import DqliteEngine
import Synchronization

/// A loadable extension of SQLite, whose code runs in the node's process. See `docs/functions.md`.
public struct DqliteExtension: Hashable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
    /// The path of the library, including its suffix.
    public var path: String
    /// The version of its functions, collations, and modules. The default, `nil`, is a checksum of the file. Give files
    /// the same version if their results and their stored data are the same.
    public var version: Int?

    public init(path: String, version: Int? = nil) { (self.path, self.version) = (path, version) }

    /// Creates an extension from `PATH` or `PATH@VERSION`.
    public init(stringLiteral text: String) {
        guard let mark = text.lastIndex(of: "@"), let version = Int(text[mark...].dropFirst()) else {
            self.init(path: text)
            return
        }
        self.init(path: String(text[..<mark]), version: version)
    }

    /// `PATH` or `PATH@VERSION`.
    public var description: String { self.path + (self.version.map { "@\($0)" } ?? "") }
}

extension SettingFormat where Value == [DqliteExtension] {
    /// Extensions that are separated by commas.
    static var extensions: Self {
        Self(
            expectation: "PATH[@VERSION][,PATH[@VERSION]…]",
            parse: { text in
                let list = text.split(separator: ",").map { DqliteExtension(stringLiteral: String($0.trimmed)) }
                return list.isEmpty ? nil : list
            }, show: { $0.isEmpty ? nil : $0.map(\.description).joined(separator: ",") }, form: .list,
            violation: { list in
                list.allSatisfy { !$0.path.isEmpty && !$0.path.utf8.contains(0) && $0.version ?? 1 > 0 }
                    ? nil : "a list of paths without NUL, whose versions are at least 1"
            })
    }
}

/// The functions, collations, and extensions of a configuration. They are loaded once, when they are first needed.
package final class LoadedDefinitions: Sendable {
    private let code: [Definition]
    private let extensions: [DqliteExtension]
    private let loaded = Mutex<Definitions?>(nil)

    package static let none = LoadedDefinitions(code: [], extensions: [])

    private init(code: [Definition], extensions: [DqliteExtension]) {
        (self.code, self.extensions) = (code, extensions)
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

extension DqliteNode {
    /// The definitions of the node, or none if it has not started.
    package var definitions: Definitions { self.configuration.definitions.current }
    package var functions: [DqliteFunction] { self.configuration.functions }
}
