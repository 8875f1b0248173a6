// A library needs no import of the module that declares the value types, and its public import counts as used.

public import Dqlite

import struct DqliteClient.DqliteCell

public enum Genre: String, DqliteCodable { case fantasy, science }

extension DqliteEncodable {
    @inlinable public var storedValues: [Dqlite.DqliteValue] {
        var bindings = DqliteBindings()
        bindings.append(self)
        return bindings.values
    }
}

func name(of cell: DqliteCell) -> String { cell.columnName }
