internal import DqliteSQL

/// The program of a statement, as the connection compiles it with the schema that it has read last.
struct ExplainedProgram {
    private var instructions: [ParameterFlow.Instruction] = []

    init(of sql: String, in source: some RowSource) throws(EngineError) {
        let statement = SQLText.withBytes(of: sql) {
            String(decoding: $0[SQLText.firstToken(in: $0)...], as: UTF8.self)
        }
        var (instructions, isInTrigger) = ([ParameterFlow.Instruction](), false)
        try source.forEachTexts(of: "EXPLAIN " + statement) { row in
            func number(_ column: Int) -> Int { Int(row[column]) ?? 0 }
            // The addresses of each trigger begin at zero again.
            isInTrigger = isInTrigger || number(0) != instructions.count
            guard !isInTrigger else { return }
            instructions.append(
                .init(opcode: row[1], p1: number(2), p2: number(3), p3: number(4), p4: row[5], p5: number(6)))
        }
        self.instructions = instructions
    }

    /// `main` if the program uses that database, `temp` if it uses only that one, and otherwise `nil`.
    var schema: String? {
        self.instructions.filter { $0.opcode == "Transaction" }.map(\.p1).min().map(Self.schema)
    }

    private static func schema(_ database: Int) -> String { database == 1 ? "temp" : "main" }

    /// Returns ``ParameterFlow/numberColumns``.
    func numberColumns(in source: some RowSource) throws(EngineError) -> [Int: String] {
        // The operand contains the address of the table, which a connection keeps until it closes.
        let jsonEach: String? =
            self.firstVirtualTable == nil
            ? nil : (try? ExplainedProgram(of: "SELECT 1 FROM json_each('[]')", in: source))?.firstVirtualTable
        var trees: [[Int]: TreeColumns] = [:]
        let flow = try ParameterFlow(self.instructions, jsonEach: jsonEach) { database, root throws(EngineError) in
            if let known = trees[[database, root]] { return known }
            let columns = try TreeColumns(root: root, schema: Self.schema(database), in: source)
            trees[[database, root]] = columns
            return columns
        }
        return flow.numberColumns
    }

    private var firstVirtualTable: String? { self.instructions.first { $0.opcode == "VOpen" }?.p4 }
}
