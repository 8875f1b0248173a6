/// An instruction of SQLite's virtual machine, as EXPLAIN lists it.
struct Instruction {
    var opcode: Opcode
    var p1: Int
    var p2: Int
    var p3: Int
    var p4: String
    var p5: Int
    /// Whether this is a Rewind that sorts the rows first.
    var sorts = false

    /// Returns the program of a statement without the programs of triggers, or `nil` if it contains an unsupported
    /// instruction.
    static func program(of sql: String, in database: Database) throws(SQLError) -> [Instruction]? {
        var program: [Instruction] = []
        var isComplete = true
        var isMain = true
        try database.rows("EXPLAIN " + sql) { row in
            // The programs of triggers follow the main program, and start at address 0 again.
            isMain = isMain && row.integer(0) == program.count
            guard isMain else { return }
            guard let opcode = Opcode.named[row.text(1)] else {
                isComplete = false
                return
            }
            program.append(
                Instruction(
                    opcode: opcode, p1: row.integer(2), p2: row.integer(3), p3: row.integer(4),
                    p4: opcode.usesP4 ? row.text(5) : "", p5: row.integer(6),
                    sorts: opcode == .rewind && row.text(1).hasSuffix("Sort")))
        }
        return isComplete ? program : nil
    }
}
