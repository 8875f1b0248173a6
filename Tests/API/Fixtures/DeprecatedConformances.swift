// Programs for early releases had to write these conformances. The compiler must stop them instead of ignoring them.

import DqliteClient
import Foundation

// error: redundant conformance of 'Decimal' to protocol 'DqliteDecodable'
// error: redundant conformance of 'Decimal' to protocol 'DqliteEncodable'
// swift-format-ignore: AvoidRetroactiveConformances
extension Decimal: @retroactive DqliteDecodable, @retroactive DqliteEncodable {
    public func encode(into bindings: inout DqliteBindings) { bindings.append(Int64("\(self * 100)")) }

    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
        Decimal(try cell.decode(Int64.self)) / 100
    }
}

// error: redundant conformance of 'URL' to protocol 'DqliteDecodable'
// error: redundant conformance of 'URL' to protocol 'DqliteEncodable'
// swift-format-ignore: AvoidRetroactiveConformances
extension URL: @retroactive DqliteCodable {
    public func encode(into bindings: inout DqliteBindings) { bindings.append(self.path) }

    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> URL {
        URL(filePath: try cell.decode(String.self))
    }
}

// error: redundant conformance of 'Date' to protocol 'DqliteEncodable'
// swift-format-ignore: AvoidRetroactiveConformances
extension Date: @retroactive DqliteEncodable {
    public func encode(into bindings: inout DqliteBindings) { bindings.append(self.timeIntervalSince1970) }
}
