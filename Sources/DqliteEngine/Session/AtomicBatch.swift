internal import DqliteProtocol
internal import DqliteWire

/// The statements of an AtomicBatchRequest, and the results of those that have run.
struct AtomicBatch {
    /// The SQL construct that makes the batch atomic.
    enum Scope { case transaction, savepoint }

    private struct Outcome {
        var result: ResultResponse
        var rows: HeldResult?
    }

    static let maximumStatements = 10_000
    /// More bytes than the row of a statement needs besides the statement's own rows.
    private static let rowOverhead = 128
    private static let statementsKey: UInt32 = 1 << 3 | 2
    private static let requiredChangesKey: UInt32 = 4 << 3

    private var statements: [(script: Script, requiredChanges: UInt64?)] = []
    private var outcomes: [Outcome] = []
    /// The size of the result so far, including the current statement's row without its rows, in bytes.
    private(set) var size = Self.rowOverhead
    /// The open scope, or `nil` before the first statement and after the last.
    var scope: Scope?

    /// Decodes a request. The statements point into its bytes.
    init(_ bytes: UnsafeRawBufferPointer) throws(EngineError) {
        var reader = ProtobufReader(bytes, message: AtomicBatchRequest.messageName)
        while let (body, changes) = try Self.nextStatement(&reader) {
            guard self.statements.count < Self.maximumStatements else {
                throw EngineError(
                    code: FailureCode.tooBig, message: "a batch may have at most \(Self.maximumStatements) statements")
            }
            do throws(EngineError) {
                self.statements.append((try Script(.execSQL, body, .protobuf, revision: 0), changes))
            } catch var error {
                error.failedStatement = self.statements.count + 1
                throw error
            }
        }
    }

    private static func nextStatement(
        _ reader: inout ProtobufReader
    ) throws(EngineError) -> (body: UnsafeRawBufferPointer, requiredChanges: UInt64?)? {
        do throws(WireError) {
            while let key = try reader.nextKey() {
                guard key == Self.statementsKey else {
                    try reader.skip(key)
                    continue
                }
                let body = try reader.bytes()
                var (fields, changes) = (ProtobufReader(body, message: BatchStatement.messageName), UInt64?.none)
                while let key = try fields.nextKey() {
                    if key == Self.requiredChangesKey { changes = try fields.varint() } else { try fields.skip(key) }
                }
                return (body, changes)
            }
            return nil
        } catch {
            throw Script.malformed(error)
        }
    }

    /// The position of the current statement, from 1 on, or zero after the last.
    var position: Int { self.outcomes.count < self.statements.count ? self.outcomes.count + 1 : 0 }

    /// The current statement, or `nil` after the last.
    var script: Script? { self.position == 0 ? nil : self.statements[self.outcomes.count].script }

    /// Ends the current statement, unless it has changed another number of rows than it requires.
    mutating func add(_ result: ResultResponse, rows: HeldResult?) throws(EngineError) {
        if let required = self.statements[self.outcomes.count].requiredChanges, required != result.rowsAffected {
            throw EngineError(
                code: FailureCode.unexpectedChanges,
                message: "statement \(self.position) of the batch has changed \(result.rowsAffected) rows instead of "
                    + "\(required)")
        }
        self.outcomes.append(Outcome(result: result, rows: rows))
        self.size += Self.rowOverhead + (rows?.size ?? 0)
    }

    /// Returns the encoded parts of the result. Only a part with a single row exceeds `partSize`.
    func parts(ofSize partSize: Int) -> [[UInt8]] {
        var parts: [[UInt8]] = []
        var (part, size) = (RowsResponse(columns: ["changes", "last_insert_rowid", "rows"]), 0)
        for outcome in self.outcomes {
            let rowSize = Self.rowOverhead + (outcome.rows?.size ?? 0)
            if size > 0, size + rowSize > partSize {
                part.more = true
                parts.append(part.protobufBytes())
                (part, size) = (RowsResponse(), 0)
            }
            part.values.append(.integer(Int64(clamping: outcome.result.rowsAffected)))
            part.values.append(.integer(outcome.result.lastInsertRowID))
            part.values.append(outcome.rows.map { .blob($0.parts.reduce([], +)) } ?? .null)
            size += rowSize
        }
        return parts + [part.protobufBytes()]
    }
}
