// Each shape is in a plain function of its own, because a closure or another throwing call hides crashes of the
// compiler.

import DqliteClient

nonisolated enum ShopError: Error { case taken, notFound }

func insert(_ name: String, into database: DqliteClient) async throws {
    do throws {
        try await database.execute("INSERT INTO item (name) VALUES (\(name))")
    } catch let error as DqliteError where error.isConstraintViolation {
        throw ShopError.taken
    }
}

func insertInBatch(_ name: String, into database: DqliteClient) async throws {
    var batch = DqliteBatch()
    batch.addItem(name: name)
    do throws {
        try await database.execute(batch)
    } catch let error as DqliteError where error.failedStatement == 0 {
        throw ShopError.taken
    }
}

func status(ofAdding name: String, to database: DqliteClient) async throws -> Int {
    do throws {
        try await database.execute("INSERT INTO item (name) VALUES (\(name))")
        return 201
    } catch let error as DqliteError {
        if error.violatedConstraint == "item.name" { return 200 }
        if error.outcome == .unknown || error.canBeRetried { return 503 }
        throw error
    }
}

func retry(_ id: Int, in database: DqliteClient) async throws -> String {
    for _ in 1...2 {
        do throws {
            return try await database.value("SELECT name FROM item WHERE id = \(id)")
        } catch let error as DqliteError where error.code == .noRow {
            continue
        }
    }
    throw ShopError.notFound
}

/// A generated function needs no `do throws`.
func add(_ name: String, to database: DqliteClient) async throws {
    do {
        try await database.addItem(name: name)
    } catch let error as DqliteError where error.isUniqueViolation {
        throw ShopError.taken
    }
}

func name(of id: Int, in database: DqliteClient) async throws -> String {
    guard id > 0, let name = try await database.itemName(id: id) else { throw ShopError.notFound }
    return name
}

func olderName(of id: Int, in database: DqliteClient) async throws -> String {
    guard id > 0, let name = try await database.olderItemName(id: id) else { throw ShopError.notFound }
    return name
}

func olderNameInWrite(of id: Int, in database: DqliteClient) async throws -> String {
    try await database.write { transaction in
        if id > 0, let name = try await transaction.olderItemName(id: id) { return name }
        throw ShopError.notFound
    }
}

extension DqliteQueryable {
    /// This is the code of `itemName` with a typed error.
    func olderItemName(
        id: Int, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> String? {
        var query = DqliteQuery(unsafeSQL: "SELECT name FROM item WHERE id = ?", isReadOnly: true)
        query.bindings.append(id)
        query.sendsSQLUnchanged = true
        return try await self.optionalValue(query, options: options, file: file, line: line)
    }
}

func catchErrors(of database: DqliteClient) async throws {
    func failure(of body: () async throws -> some Sendable) async -> ShopError? {
        do { _ = try await body() } catch { return error as? ShopError }
        return nil
    }
    expect(await failure { try await insert("lamp", into: database) } == .taken)
    expect(await failure { try await insertInBatch("lamp", into: database) } == .taken)
    expect(await failure { try await add("lamp", to: database) } == .taken)
    expect(try await status(ofAdding: "lamp", to: database) == 200)
    for find in [retry, name, olderName, olderNameInWrite] {
        expect(try await find(1, database) == "lamp")
        expect(await failure { try await find(2, database) } == .notFound)
    }
}
