// Swift would ignore these conformances, which programs for commit 5f52dc9 had to write. The compiler must stop them.

import DqliteClient
import Foundation

// swift-format-ignore: AvoidRetroactiveConformances
extension Decimal: @retroactive DqliteDecodable, @retroactive DqliteEncodable {
    // error: 'DqliteBindings' is unavailable: Swift ignores your own conformance of Decimal. Move its code into
    public func encode(into bindings: inout DqliteBindings) { bindings.append(Int64("\(self * 100)")) }

    // error: 'DqliteCell' is unavailable: Swift ignores your own conformance of Decimal. Move its code into
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
        Decimal(try cell.decode(Int64.self)) / 100
    }
}

// swift-format-ignore: AvoidRetroactiveConformances
extension URL: @retroactive DqliteCodable {
    // error: 'DqliteBindings' is unavailable: Swift ignores your own conformance of URL. Move its code into
    public func encode(into bindings: inout DqliteBindings) { bindings.append(self.path) }

    // error: 'DqliteCell' is unavailable: Swift ignores your own conformance of URL. Move its code into
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> URL {
        URL(filePath: try cell.decode(String.self))
    }
}
