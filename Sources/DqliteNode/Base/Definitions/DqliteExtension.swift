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
