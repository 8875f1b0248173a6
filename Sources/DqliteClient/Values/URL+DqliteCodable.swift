#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A URL is stored as TEXT, as its `absoluteString`.
extension URL: DqliteDecodable, DqliteEncodable {
    /// Encodes the absolute URL as TEXT.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.text(self.absoluteString)) }

    /// Decodes TEXT that `URL(string:)` accepts.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> URL {
        guard cell.dataType == .text else { throw cell.mismatch(as: URL.self) }
        guard let url = URL(string: try String.decode(from: cell)) else {
            throw cell.mismatch(.outOfRange, as: URL.self)
        }
        return url
    }
}
