internal import CDqliteSQLite
internal import DqliteThreads

/// Examines the program into which SQLite has compiled a statement.
///
/// SQLite can stop a statement only between instructions. The caller's thread may therefore run only programs whose
/// instructions are all brief if values are small. Other instructions can take a long time even with small values. For
/// example, `Count` reads a whole table, an instruction for a virtual table can run any code, and `a LIKE b` may
/// compare every part of `a` with every part of `b`.
enum Bytecode {
    /// The way in which a brief statement on the overlay uses its row.
    enum Access {
        case insert
        case select
        case update
    }

    /// Returns `true` if an event loop may run the program, and `nil` if the program cannot be read.
    ///
    /// Each instruction has to be brief. On the overlay, the program must also have no loop.
    ///
    /// - Parameters:
    ///   - access: The allowed use of a row on the overlay, or `nil` on the committed view.
    ///   - allowsPatterns: Whether the caller limits the arguments of LIKE and GLOB.
    static func isBrief(
        _ sql: String, as access: Access?, allowsPatterns: Bool = false, on connection: Connection
    ) -> Bool? {
        let opcodes =
            switch access {
            case nil: self.opcodesOfReads
            case .insert: self.opcodesOfInserts
            case .select: self.opcodesOfSelects
            case .update: self.opcodesOfUpdates
            }
        var functions = access == nil ? self.functionsOfReads : self.functionsOfTransactions
        if allowsPatterns { functions.formUnion(["like", "glob"]) }
        let replacements = connection.definitions?.own.replacements ?? []
        let collations = connection.definitions?.own.collationPatterns ?? []
        var (count, start, concatenations) = (0, 0, 0)
        var tables: Set<String> = []
        let isBrief = self.allInstructions(of: sql, on: connection) { opcode, handle in
            count += 1
            // SQLite checks the progress only when a program jumps back or returns a row, so limit the length of the
            // program.
            guard count <= self.maximumCount else { return false }
            if opcode == "Init" { start = Int(sqlite3_column_int(handle, 3)) }
            // A jump back is a loop, except in the last instructions. A program begins with those, and then jumps back
            // to the first ones.
            if access != nil, opcode == "Goto", count <= start, sqlite3_column_int(handle, 3) < count { return false }
            // The pager cannot tell whether a read of a TEMP table would wait for the disk.
            if access == .select, opcode == "Transaction", sqlite3_column_int(handle, 2) != 0 { return false }
            // If the second operand has SQLite's `OPFLAG_ISNOOP`, this only calls a hook.
            if access == .update, opcode == "Delete" { return sqlite3_column_int(handle, 3) & 0x40 != 0 }
            // Each of these can double a value, and a trial does not see the new values of generated columns.
            if access == .update, opcode == "Concat" {
                concatenations += 1
                return concatenations <= 4
            }
            // A key or a comparison names its collations in this operand.
            if !collations.isEmpty, opcode != "String8", let operand = sqlite3_column_text(handle, 5),
                collations.contains(where: { sqlite3_strlike($0, String(cString: operand), 0) == 0 })
            {
                return false
            }
            // SQLite does not apply the limit for values to constants.
            if opcode == "Blob" || opcode == "String8" {
                let size = opcode == "Blob" ? sqlite3_column_int(handle, 2) : sqlite3_column_bytes(handle, 5)
                return size <= Connection.maximumBriefValueSize && opcodes.contains(opcode)
            }
            if opcode == "VOpen" { tables.insert(sqlite3_column_text(handle, 5).map { String(cString: $0) } ?? "") }
            if opcodes.contains(opcode) { return true }
            guard self.opcodesOfCalls.contains(opcode), let function = sqlite3_column_text(handle, 5) else {
                return false
            }
            // The operand has the form "name(number of arguments)".
            let name = String(String(cString: function).prefix { $0 != "(" })
            return functions.contains(name) && !replacements.contains(DefinitionKey(.function, name))
        }
        guard isBrief == true, !tables.isEmpty else { return isBrief }
        // Each instruction of this table takes at most one pass over its arguments.
        return self.hasStackForJSON && tables.isSubset(of: self.operands(ofBuiltIn: "json_each", on: connection))
    }

    /// Returns `true` if the program opens a virtual table that reads more than its arguments, and `nil` if the program
    /// cannot be read.
    static func opensVirtualTable(_ statement: Statement, on connection: Connection) -> Bool? {
        guard let opened = self.virtualTables(of: statement.sql, on: connection) else { return nil }
        guard !opened.isEmpty else { return false }
        let own = ["json_each", "json_tree"].flatMap { self.operands(ofBuiltIn: $0, on: connection) }
        return self.virtualTables(of: statement.sql, on: connection).map { !$0.isSubset(of: own) }
    }

    /// Returns the operand with which programs open one of SQLite's tables for JSON, unless its name means another
    /// table. A connection keeps these tables until it closes, so no other table that is open has their addresses.
    private static func operands(ofBuiltIn name: String, on connection: Connection) -> Set<String> {
        // A view or an ordinary table with that name takes no arguments, but a virtual table can.
        let isTable = sqlite3_table_column_metadata(connection.handle, nil, name, nil, nil, nil, nil, nil, nil)
        guard isTable != SQLITE_OK, connection.definitions?.own.record.versions[DefinitionKey(.module, name)] == nil
        else { return [] }
        return self.virtualTables(of: "SELECT 1 FROM \(name)('[]')", on: connection) ?? []
    }

    /// Returns the operands with which a program opens virtual tables. Each contains the address of its table.
    private static func virtualTables(of sql: String, on connection: Connection) -> Set<String>? {
        var tables: Set<String> = []
        let isComplete = self.allInstructions(of: sql, on: connection) { opcode, handle in
            guard opcode == "VOpen" else { return true }
            guard let operand = sqlite3_column_text(handle, 5), operand.pointee != 0 else { return false }
            tables.insert(String(cString: operand))
            return true
        }
        return isComplete == true ? tables : nil
    }

    /// Returns `true` if the program or one of its triggers resolves a conflict with FAIL, and `nil` if the program
    /// cannot be read.
    static func mayFailWithoutUndoing(_ statement: Statement, on connection: Connection) -> Bool? {
        // The second operand is the resolution, and SQLite's `OE_Fail` is 3.
        self.allInstructions(of: statement.sql, on: connection) { opcode, handle in
            (opcode != "Halt" && opcode != "HaltIfNull") || sqlite3_column_int(handle, 3) != 3
        }.map { !$0 }
    }

    /// Returns `true` if the program has a constraint or calls a function, and `nil` if it cannot be read. Otherwise,
    /// SQLite expects no error, and keeps no journal with which it could undo the statement alone.
    static func expectsErrors(_ statement: Statement, on connection: Connection) -> Bool? {
        // The operands are the result code and the resolution, and SQLite's `OE_Abort` is 2.
        self.allInstructions(of: statement.sql, on: connection) { opcode, handle in
            guard opcode == "Halt" || opcode == "HaltIfNull" else {
                return opcode != "Function" && opcode != "PureFunc"
            }
            return sqlite3_column_int(handle, 2) == SQLITE_OK || sqlite3_column_int(handle, 3) != 2
        }.map { !$0 }
    }

    /// Returns `true` if the program calls `changes()` or `total_changes()`, and `nil` if it cannot be read. The trait
    /// does not prove that, because SQLite 3.54 also reports the calls in the default of a column that is only read.
    ///
    /// If the statement changes rows, this sets the connection's `changes()` to 0.
    static func callsCount(_ statement: Statement, on connection: Connection) -> Bool? {
        self.calls(["changes(0)", "total_changes(0)"], statement, on: connection)
    }

    /// Does the same for any functions, each with its number of arguments.
    static func calls(_ functions: [String], _ statement: Statement, on connection: Connection) -> Bool? {
        // The fourth operand is the name of the function, with its number of arguments.
        self.allInstructions(of: statement.sql, on: connection) { opcode, handle in
            guard opcode == "Function" else { return true }
            guard let function = sqlite3_column_text(handle, 5) else { return false }
            return !functions.contains(String(cString: function))
        }.map { !$0 }
    }

    /// Returns `true` if a statement locks the database for writing, and `nil` if its program cannot be read.
    static func locksDatabase(_ sql: String, on connection: Connection) -> Bool? {
        // The first operand is the number of the database, which is 1 for TEMP objects. The second one is not zero if
        // the transaction writes.
        self.allInstructions(of: sql, on: connection) { opcode, handle in
            opcode != "Transaction" || sqlite3_column_int(handle, 2) == 1 || sqlite3_column_int(handle, 3) == 0
        }.map { !$0 }
    }

    /// Returns the root pages of the tables and indexes in `main` whose entries a program or its triggers read or
    /// change, or `nil` if the program cannot be read.
    ///
    /// - Parameter program: An EXPLAIN with its parameters.
    static func trees(usedBy program: Statement, on connection: Connection) -> Set<UInt32>? {
        connection.authorizer.isOff = true
        defer { connection.authorizer.isOff = false }
        var (roots, opened): (Set<UInt32>, UInt32?) = ([], nil)
        while case let result = connection.charged({ program.step() }), result != SQLITE_DONE {
            guard result == SQLITE_ROW, let name = sqlite3_column_text(program.handle, 1) else { return nil }
            let opcode = String(cString: name)
            func operand(_ column: Int32) -> UInt32 { UInt32(clamping: sqlite3_column_int64(program.handle, column)) }
            // For `count(*)`, SQLite opens the smallest complete index, and looks at no key.
            if let root = opened.take(), opcode != "Count" { roots.insert(root) }
            switch opcode {
            // The operands are the cursor, the root, and the database. With SQLite's `OPFLAG_P2ISREG`, the statement
            // has just created the tree.
            case "OpenRead", "OpenWrite", "ReopenIdx":
                if operand(4) == 0, operand(6) & 0x10 == 0 { opened = operand(3) }
            case "Clear": if operand(3) == 0 { roots.insert(operand(2)) }
            default: break
            }
        }
        return roots
    }

    /// Returns whether all instructions satisfy a condition, or `nil` if the program cannot be read.
    ///
    /// - Parameter satisfy: Receives the opcode, and a statement whose row describes the instruction.
    private static func allInstructions(
        of sql: String, on connection: Connection, satisfy: (String, OpaquePointer) -> Bool
    ) -> Bool? {
        connection.authorizer.isOff = true
        defer { connection.authorizer.isOff = false }
        var handle: OpaquePointer?
        let result = connection.charged { sqlite3_prepare_v2(connection.handle, "EXPLAIN \(sql)", -1, &handle, nil) }
        guard result == SQLITE_OK, let handle else { return nil }
        defer { sqlite3_finalize(handle) }
        while true {
            switch sqlite3_step(handle) {
            case SQLITE_ROW: break
            case SQLITE_DONE: return true
            default: return nil
            }
            guard let name = sqlite3_column_text(handle, 1), satisfy(String(cString: name), handle) else {
                return false
            }
        }
    }

    /// The maximum number of instructions in a program, which limits the time between two checks of the progress.
    private static let maximumCount = 500

    /// Instructions that read tables, compute, or store intermediate results. Instructions of newer SQLite versions are
    /// missing here, so programs with them run on pool threads.
    private static let opcodesOfReads: Set<String> = [
        "Add", "AddImm", "Affinity", "And", "BeginSubrtn", "BitAnd", "BitNot", "BitOr", "Blob", "Cast", "Close",
        "ClrSubtype", "CollSeq", "Column", "ColumnsUsed", "Compare", "Concat", "Copy", "CursorHint", "DecrJumpZero",
        "DeferredSeek", "Delete", "Divide", "ElseEq", "EndCoroutine", "Eq", "Explain", "Filter", "FilterAdd",
        "FinishSeek", "Found", "Ge", "Gosub", "Goto", "Gt", "Halt", "HaltIfNull", "IdxGE", "IdxGT", "IdxInsert",
        "IdxLE", "IdxLT", "IdxRowid", "If", "IfEmpty", "IfNoHope", "IfNot", "IfNotOpen", "IfNotZero", "IfNullRow",
        "IfPos", "Init", "InitCoroutine", "Insert", "Int64", "IntCopy", "Integer", "IsNull", "IsTrue", "IsType", "Jump",
        "Last", "Le", "Lt", "MakeRecord", "MemMax", "Move", "Multiply", "MustBeInt", "Ne", "NewRowid", "Next",
        "NoConflict", "Noop", "Not", "NotExists", "NotFound", "NotNull", "Null", "NullRow", "Offset", "OffsetLimit",
        "Once", "OpenAutoindex", "OpenDup", "OpenEphemeral", "OpenPseudo", "OpenRead", "Or", "Permutation", "Prev",
        "Real", "RealAffinity", "ReleaseReg", "Remainder", "ReopenIdx", "ResetSorter", "ResultRow", "Return", "Rewind",
        "RowData", "RowSetAdd", "RowSetRead", "RowSetTest", "Rowid", "SCopy", "SeekEnd", "SeekGE", "SeekGT", "SeekHit",
        "SeekLE", "SeekLT", "SeekRowid", "SeekScan", "Sequence", "SequenceTest", "ShiftLeft", "ShiftRight", "SoftNull",
        "Sort", "SorterCompare", "SorterData", "SorterInsert", "SorterNext", "SorterOpen", "SorterSort", "String",
        "String8", "Subtract", "Transaction", "VColumn", "VFilter", "VNext", "VOpen", "Variable", "Yield", "ZeroOrNull",
    ]

    private static let opcodesOfCalls: Set<String> = [
        "AggFinal", "AggInverse", "AggStep", "AggStep1", "AggValue", "Function", "PureFunc",
    ]

    /// Functions that take time in proportion to the size of their arguments and their result.
    private static let functionsOfReads = Set([
        "abs", "avg", "ceil", "ceiling", "char", "concat", "concat_ws", "count", "current_date", "current_time",
        "current_timestamp", "date", "datetime", "exp", "floor", "group_concat", "hex", "instr", "julianday", "length",
        "ln", "log", "log10", "log2", "lower", "ltrim", "max", "min", "mod", "nullif", "octet_length", "pow", "power",
        "quote", "random", "replace", "round", "row_number", "rtrim", "sign", "sqrt", "strftime", "string_agg",
        "substr", "substring", "sum", "time", "timediff", "total", "trim", "trunc", "typeof", "unicode", "unixepoch",
        "upper",
    ]).union(Bytecode.hasStackForJSON ? Bytecode.functionsOfJSON : [])

    /// The same for JSON. Functions that change it are missing, because they need even more stack for a long path.
    private static let functionsOfJSON = [
        "->", "->>", "json", "json_array", "json_array_length", "json_extract", "json_group_array", "json_group_object",
        "json_object", "json_quote", "json_type", "json_valid",
    ]

    /// Whether an event loop can read JSON. Some versions of SQLite do not limit the depth of JSONB, so that the
    /// largest value of a brief statement takes up to 7 MiB of stack.
    static let hasStackForJSON = defaultStackSize() >= 8 << 20

    /// Instructions that insert a row with constants and parameters, and check its constraints. None of them reads or
    /// deletes a stored value, whose size is not known in advance.
    private static let opcodesOfInserts: Set<String> = [
        "Abortable", "Affinity", "And", "Close", "CollSeq", "Copy", "Eq", "Explain", "FkCheck", "FkCounter", "FkIfZero",
        "Found", "Ge", "Goto", "Gt", "Halt", "HaltIfNull", "IdxInsert", "If", "IfNot", "Init", "Insert", "Int64",
        "IntCopy", "Integer", "IsNull", "Le", "Lt", "MakeRecord", "Move", "MustBeInt", "Ne", "NewRowid", "NoConflict",
        "Noop", "Not", "NotExists", "NotFound", "NotNull", "Null", "Once", "OpenRead", "OpenWrite", "Or", "Real",
        "RealAffinity",
        "ReleaseReg", "SCopy", "SeekRowid", "SoftNull", "String", "String8", "Transaction", "TypeCheck", "Variable",
    ]

    /// Instructions that find a row by a unique key, and compute with its values.
    private static let opcodesOfLookups: Set<String> = [
        "Add", "AddImm", "Affinity", "And", "BitAnd", "BitNot", "BitOr", "Blob", "Cast", "Close", "CollSeq", "Column",
        "ColumnsUsed", "Copy", "CursorHint", "DeferredSeek", "Divide", "Eq", "Explain", "FinishSeek", "Ge", "Goto",
        "Gt", "Halt", "IdxGT", "IdxRowid", "If", "IfNot", "IfNullRow", "Init", "Int64", "IntCopy", "Integer", "IsNull",
        "IsTrue", "Le", "Lt", "Move", "Multiply", "MustBeInt", "Ne", "Noop", "Not", "NotNull", "Null", "Once", "Or",
        "Real", "RealAffinity", "ReleaseReg", "Remainder", "Rowid", "SCopy", "SeekGE", "SeekRowid", "ShiftLeft",
        "ShiftRight", "SoftNull", "String", "String8", "Subtract", "Transaction", "TypeCheck", "Variable", "ZeroOrNull",
    ]

    private static let opcodesOfSelects = Self.opcodesOfLookups.union([
        "Concat", "DecrJumpZero", "OpenRead", "ResultRow",
    ])

    /// These instructions overwrite the row that was found. They change no index and check no foreign key, because a
    /// trial does not read those pages.
    private static let opcodesOfUpdates = Self.opcodesOfLookups.union([
        "Abortable", "HaltIfNull", "IdxInsert", "Insert", "MakeRecord", "OpenWrite",
    ])

    private static let functionsOfTransactions: Set<String> = [
        "abs", "current_date", "current_time", "current_timestamp", "date", "datetime", "julianday", "length", "lower",
        "round", "time", "typeof", "unixepoch", "upper",
    ]
}
