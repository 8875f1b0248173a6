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

    /// Returns the program of a statement without the programs of triggers.
    static func program(of sql: String, in database: Database) throws(SQLError) -> [Instruction] {
        var program: [Instruction] = []
        var isMain = true
        try database.rows("EXPLAIN " + sql) { row in
            // The programs of triggers follow the main program, and start at address 0 again.
            isMain = isMain && row.integer(0) == program.count
            guard isMain else { return }
            var opcode: Opcode = Opcode.named[row.text(1)] ?? .unsupported
            // Since version 3.55, NullRow with P2 takes a cursor off the row of NULLs.
            if opcode == .nullRow, row.integer(3) != 0 { opcode = .changesCursor }
            program.append(
                Instruction(
                    opcode: opcode, p1: row.integer(2), p2: row.integer(3), p3: row.integer(4),
                    p4: opcode == .unsupported ? row.text(1) : opcode.usesP4 ? row.text(5) : "", p5: row.integer(6),
                    sorts: opcode == .rewind && row.text(1).hasSuffix("Sort")))
            program[program.count - 1].moveNumberToP4()
        }
        return program
    }

    /// Older versions of SQLite have a 64-bit constant in P4. Version 3.54 has its two halves in P1 and P3 instead.
    private mutating func moveNumberToP4() {
        guard self.opcode == .real || self.opcode == .int64, self.p4.isEmpty else { return }
        let bits = UInt64(truncatingIfNeeded: self.p3) << 32 | UInt64(UInt32(truncatingIfNeeded: self.p1))
        self.p4 = self.opcode == .real ? "\(Double(bitPattern: bits))" : "\(Int64(bitPattern: bits))"
        self.p1 = 0
        self.p3 = 0
    }
}
