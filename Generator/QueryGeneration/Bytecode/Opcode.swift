/// The instructions of SQLite's virtual machine, from version 3.40 to 3.55.
///
/// The comments in SQLite's `vdbe.c` define them. Instructions with the same effect on the analysis share a case.
enum Opcode: UInt8, CaseIterable {
    // Jumps
    case goto, gosub, `return`, initCoroutine, endCoroutine, yield, halt, haltIfNull, once, `init`, beginSubrtn
    case `if`, ifNot, ifPos, ifNotZero, decrJumpZero, isNull, notNull, isType, ifNullRow, jump, elseEq, program
    case eq, ne, lt, le, gt, ge
    /// Jumps to P2 under a condition from which the analysis learns nothing about values.
    case branch
    // Values
    case integer, int64, real, string8, string, null, softNull, blob, variable, move, copy, sCopy, intCopy
    case add, subtract, multiply, divide, remainder, bitAnd, bitOr, shiftLeft, shiftRight, concat, addImm, mustBeInt
    case realAffinity, cast, and, or, not, bitNot, isTrue, zeroOrNull, affinity, function, pureFunc, collSeq
    case aggStep, aggInverse, aggValue, aggFinal, offsetLimit, memMax, typeCheck
    /// Writes an integer to P2.
    case writesInteger
    /// Writes a value of unknown type to P2.
    case writesAny
    /// Writes an integer or NULL to P3.
    case offset
    /// Writes an integer to P3, or jumps to P2.
    case rowSetRead
    // Cursors
    case openRead, openWrite, openDup, openEphemeral, openPseudo, vOpen, nullRow
    case column, vColumn, rowid, idxRowid, makeRecord, insert, idxInsert, rowData, sorterData, deferredSeek, vUpdate
    /// Moves the cursor P1 to the next row and jumps to P2, or continues if there is no other row.
    case next
    /// Moves the cursor P1 to a row, or jumps to P2 if there is none.
    case rewind, seekGE, seekGT, seekLE, seekLT, seekRowid, notExists, found, notFound, noConflict, seekScan
    case idxLE, idxGT, idxLT, idxGE, vFilter
    /// Deletes the row of the cursor P1, or moves the cursor to an unknown position.
    case changesCursor
    case resultRow
    case noop
    /// Ends the analysis with a failure. P4 has the name of the instruction.
    case unsupported

    /// The opcodes by the names that EXPLAIN prints.
    static let named: [String: Opcode] = {
        var names: [String: Opcode] = [:]
        for opcode in Self.allCases {
            let name = "\(opcode)"
            names[name.prefix(1).uppercased() + name.dropFirst()] = opcode
        }
        let shared: [(Opcode, String)] = [
            (
                .branch,
                """
                IfSmaller IfSizeBetween IfEmpty IfNotOpen IfNoHope SorterCompare SequenceTest RowSetTest FkIfZero \
                Filter IncrVacuum IFindKey
                """
            ),
            (.writesInteger, "Count Sequence NewRowid ReadCookie GetSubtype CreateBtree Destroy Pagecount MaxPgcnt"),
            (.writesAny, "VInitIn Param JournalMode VCheck"),
            (.openRead, "ReopenIdx"),
            (.openEphemeral, "OpenAutoindex SorterOpen"),
            (.rewind, "Last Sort SorterSort"),
            (.next, "Prev SorterNext VNext"),
            (.idxInsert, "SorterInsert"),
            (.changesCursor, "Delete ResetSorter SeekEnd"),
            (.aggStep, "AggStep1"),
            // Only PRAGMA has these, and they write several registers.
            (.unsupported, "Checkpoint IntegrityCk"),
            (
                .noop,
                """
                Transaction TableLock Noop Explain Trace Close ColumnsUsed FkCheck ResetCount FkCounter CursorLock \
                CursorUnlock Permutation Compare Expire SeekHit RowCell IdxDelete FinishSeek FilterAdd VBegin \
                ReleaseReg CursorHint Abortable RowSetAdd SetSubtype ClrSubtype Clear Stale DbLock NoWriter \
                Savepoint AutoCommit SetCookie SqlExec ParseSchema LoadAnalysis DropTable DropIndex DropTrigger \
                Vacuum VCreate VDestroy VRename
                """
            ),
        ]
        for (opcode, list) in shared {
            for name in list.split(separator: " ") { names[String(name)] = opcode }
        }
        return names
    }()

    /// Whether P2 can be the address of another instruction.
    var jumps: Bool {
        switch self {
        case .goto, .gosub, .initCoroutine, .yield, .once, .`init`, .if, .ifNot, .ifPos, .ifNotZero, .decrJumpZero,
            .isNull, .notNull, .isType, .ifNullRow, .jump, .elseEq, .program, .eq, .ne, .lt, .le, .gt, .ge, .branch,
            .mustBeInt, .rowSetRead, .next, .rewind, .seekGE, .seekGT, .seekLE, .seekLT, .seekRowid, .notExists, .found,
            .notFound, .noConflict, .seekScan, .idxLE, .idxGT, .idxLT, .idxGE, .vFilter:
            true
        default: false
        }
    }

    /// Whether P1 is a cursor that another instruction opens.
    var usesCursor: Bool {
        switch self {
        case .nullRow, .ifNullRow, .column, .vColumn, .rowid, .idxRowid, .insert, .idxInsert, .rowData, .sorterData,
            .next, .rewind, .seekGE, .seekGT, .seekLE, .seekLT, .seekRowid, .notExists, .found, .notFound, .noConflict,
            .idxLE, .idxGT, .idxLT, .idxGE, .vFilter, .changesCursor:
            true
        default: false
        }
    }

    /// Whether the analysis needs P4.
    var usesP4: Bool {
        switch self {
        case .function, .pureFunc, .aggStep, .aggInverse, .aggValue, .aggFinal, .affinity, .makeRecord, .vOpen,
            .vUpdate, .vFilter, .typeCheck, .openEphemeral, .haltIfNull,
            .seekGE, .seekGT, .seekLE, .seekLT, .found, .notFound, .noConflict, .idxLE, .idxGT, .idxLT, .idxGE, .real,
            .int64, .string8, .variable, .eq, .ne, .lt, .le, .gt, .ge:
            true
        default: false
        }
    }
}
