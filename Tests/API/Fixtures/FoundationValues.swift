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
    init(cents cell: DqliteForm.Cell) throws { self = Decimal(try cell.decode(Int.self)) / 100 }

    func bindNegated(to bindings: inout DqliteForm.Bindings) { bindings.append(-self) }
}
