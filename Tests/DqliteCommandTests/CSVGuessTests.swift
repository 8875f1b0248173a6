import TestTraits
import Testing

/// Tests that the guessed notation of a file changes a number only if its column confirms the guess.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CSVGuessTests {
    @Test func strayCellMultipliesNoColumn() async throws {
        try await Node.with { node in
            for type in ["REAL", "DECIMAL(5,3)", "INTEGER"] {
                let table = CSVTable.amounts(node, type)
                for text in ["name,n\na,1.799\nb,\"1,8\"\nc,1.829\n", "name\tn\na\t1.799\nb\t1,8\nc\t1.829\n"] {
                    try await table.expect(text, failsIn: 2, "line 3 has \"1,8\"")
                    try await table.expect(text, "--decimal-comma", stores: "('a', 1799), ('b', 1.8), ('c', 1829)")
                }
                try await table.expect("name;n\na;1,8\nb;1.799\n", failsIn: 3, "--decimal-point for 1.799")
                try await table.expect("name;n\na;1,799\nb;1.8\n", failsIn: 2, "--decimal-comma for 1.799")
            }
        }
    }

    @Test func otherColumnSettlesOnlyWhatTheTypeAllows() async throws {
        try await Node.with { node in
            func table(_ type: String) -> CSVTable {
                CSVTable(node: node, columns: "n \(type), price REAL", row: "quote(n) || '/' || quote(price)")
            }
            for type in ["REAL", "LONG"] {
                try await table(type).expect("n;price\n48.137;12,50\n", failsIn: 2, "\"48.137\" in the column n")
            }
            try await table("REAL").expect("n;price\n48.137;1.012,50\n", failsIn: 2, "ambiguous")
            try await table("REAL").expect("n;price\n48,137;12,50\n", stores: "(48.137, 12.5)")
            try await table("REAL").expect("n,price\n\"1,200\",38.40\n", stores: "(1200, 38.4)")
            try await table("INTEGER").expect("n;price\n1.200;38,40\n", stores: "(1200, 38.4)")
            try await table("INTEGER").expect("n;price\n1,200;38.40\n", stores: "(1200, 38.4)")
            try await table("INTEGER").expect("n;price\n2,000;38,40\n", stores: "(2, 38.4)")
            try await table("INTEGER").expect("n;price\n1,125;38,40\n1,5;1\n", stores: "(1.125, 38.4), (1.5, 1)")
            try await table("INTEGER").expect("n,price\n\"1,200\",\"38,40\"\n", failsIn: 2, "ambiguous")
        }
    }
}
