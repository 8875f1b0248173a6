internal import DqliteProtocol
internal import DqliteWire

/// The statements of an AtomicBatchRequest or an OptimisticBatchRequest, and the results of those that have run.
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
    private static let readsKey: UInt32 = 2 << 3 | 2
    private static let requiredChangesKey: UInt32 = 4 << 3
    private static let digestKey: UInt32 = 5 << 3 | 2

    /// The queries that run before the statements, and the number of those that have.
    private var reads: [(script: Script, digest: [UInt8])] = []
    private var checked = 0
    private var statements: [(script: Script, requiredChanges: UInt64?)] = []
    private var outcomes: [Outcome] = []
    /// The size of the result so far, including the current statement's row without its rows, in bytes.
    private(set) var size = Self.rowOverhead
    /// The open scope, or `nil` before the first statement and after the last.
    var scope: Scope?
    /// The state of the surrounding transaction before the batch, which a failure restores.
    var earlierKeys = Writer.TransactionKeys()

    /// Decodes a request. The statements point into its bytes.
    init(_ bytes: UnsafeRawBufferPointer, _ context: RequestContext) throws(EngineError) {
        var reader = ProtobufReader(bytes, message: AtomicBatchRequest.messageName)
        // The check of a live query has only reads.
        let keys = (context.holdsSnapshot ? nil : Self.statementsKey, context.checksReads ? Self.readsKey : nil)
        while let element = try Self.nextElement(&reader, keys) {
            guard self.statements.count + self.reads.count < Self.maximumStatements else {
                throw EngineError(
                    code: FailureCode.tooBig, message: "a batch may have at most \(Self.maximumStatements) statements")
            }
            do throws(EngineError) {
                let script = try Script(.execSQL, element.body, .protobuf, revision: 0)
                if let digest = element.digest {
                    self.reads.append((script, digest))
                } else {
                    self.statements.append((script, element.requiredChanges))
                }
            } catch var error {
                if element.digest == nil { error.failedStatement = self.statements.count + 1 }
                throw error
            }
        }
    }

    /// Returns the next statement or read. Only a read has a digest.
    private static func nextElement(
        _ reader: inout ProtobufReader, _ keys: (statement: UInt32?, read: UInt32?)
    ) throws(EngineError) -> (body: UnsafeRawBufferPointer, requiredChanges: UInt64?, digest: [UInt8]?)? {
        do throws(WireError) {
            while let key = try reader.nextKey() {
                guard key == keys.statement || key == keys.read else {
                    try reader.skip(key)
                    continue
                }
                let (body, isRead) = (try reader.bytes(), key == keys.read)
                var fields = ProtobufReader(
                    body, message: isRead ? CheckedRead.messageName : BatchStatement.messageName)
                var (changes, digest): (UInt64?, [UInt8]?) = (nil, isRead ? [] : nil)
                while let key = try fields.nextKey() {
                    switch key {
                    case Self.requiredChangesKey: changes = try fields.varint()
                    case Self.digestKey where isRead: digest = Array(try fields.bytes())
                    default: try fields.skip(key)
                    }
                }
                return (body, changes, digest)
            }
            return nil
        } catch {
            throw Script.malformed(error)
        }
    }

    /// Whether the batch has more than reads.
    var mayWrite: Bool { !self.statements.isEmpty }

    /// Whether the current statement is a read.
    var isChecking: Bool { self.checked < self.reads.count }

    /// The position of the current statement, from 1 on, or zero during the reads and after the last.
    var position: Int { !self.isChecking && self.outcomes.count < self.statements.count ? self.outcomes.count + 1 : 0 }

    /// The current read or statement, or `nil` after the last.
    var script: Script? {
        if self.isChecking { return self.reads[self.checked].script }
        return self.position == 0 ? nil : self.statements[self.outcomes.count].script
    }

    /// Ends the current read. Returns `false` if it has had another result than its client has seen.
    mutating func check(_ digest: [UInt8]) -> Bool {
        self.checked += 1
        return self.reads[self.checked - 1].digest == digest
    }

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
