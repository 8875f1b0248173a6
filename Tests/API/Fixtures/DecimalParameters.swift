// A plain `Decimal` is no parameter of SQL. The compiler names the types to use instead.

import DqliteClient
import Foundation

func decimals(_ amount: Decimal, _ optional: Decimal?, _ transaction: DqliteTransaction) async throws {
    var query: DqliteQuery = "SELECT"
    // error: is unavailable: Pass 'DqliteMoney' instead of 'Decimal', or 'DqliteStored<DqliteForm.DecimalAsText>'
    try await transaction.execute("UPDATE sale SET cents = \(amount)")
    // error: is unavailable: Pass 'DqliteMoney'
    query = "SELECT \(optional)"
    // error: is unavailable: Pass 'DqliteMoney'
    query = "SELECT 1 IN \(list: Set([amount]))"
    // error: is unavailable: Pass 'DqliteMoney'
    query = "SELECT 1 IN \(list: [optional])"
    // error: is unavailable: Pass 'DqliteMoney'
    query.append(list: [amount])
    // error: is unavailable: Pass 'DqliteMoney'
    query.bindings.append(amount * 2)
    // error: is unavailable: Pass 'DqliteMoney'
    query.bindings.append(optional)
    // error: is unavailable: Pass 'DqliteMoney'
    query.bindings.append(list: [amount])
}

struct Rate: RawRepresentable, DqliteCodable { var rawValue: Decimal }

func others(_ amount: Decimal, _ transaction: DqliteTransaction, _ statement: DqlitePreparedStatement) async throws {
    let text = DqliteStored<DqliteForm.DecimalAsText>(amount)
    var query: DqliteQuery = "SELECT \(text), \(Rate(rawValue: amount)), \(DqliteJSON([amount])), \(20), \(9.5 * 2)"
    query.append("WHERE 1 IN \(list: [1.5, 2])")
    query.bindings.append(nil)
    query.bindings.append(1.5)
    try await transaction.insert(into: "sale", columns: ["id", "amount"], rows: [(1, text)])
    try await transaction.insert(
        into: "t", columns: ["a", "b", "c"], rows: (0..<10).map { ($0 + 1, $0 % 7, $0 * 100) })
    try await statement.execute(1, 2.5, DqliteMoney(cents: 1))
}
