// `Decimal` and `URL` fit the generic code of a program, and their extensions can use bindings and cells.

import DqliteClient
import Foundation

func bind(_ value: some DqliteEncodable, to bindings: inout DqliteBindings) { value.encode(into: &bindings) }

func read<Value: DqliteCodable>(_ cell: DqliteCell) throws -> Value { try Value.decode(from: cell) }

func copy(_ cell: DqliteCell, to bindings: inout DqliteBindings) throws {
    bind(try read(cell) as Decimal, to: &bindings)
    bind(try read(cell) as URL?, to: &bindings)
    try Decimal.decode(from: cell).encode(into: &bindings)
}

extension Decimal {
    init(cents cell: DqliteCell) throws { self = Decimal(try cell.decode(Int.self)) / 100 }

    func bindNegated(to bindings: inout DqliteBindings) { (-self).encode(into: &bindings) }

    enum Cents: DqliteStoredForm {
        static func encode(_ value: Decimal, into bindings: inout DqliteBindings) {
            bindings.append(Int64("\(value * 100)"))
        }

        static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Decimal {
            Decimal(try cell.decode(Int64.self)) / 100
        }
    }
}

extension URL {
    init(path cell: DqliteCell) throws { self.init(filePath: try cell.decode(String.self)) }

    func bindPath(to bindings: inout DqliteBindings) { bindings.append(self.path) }
}
