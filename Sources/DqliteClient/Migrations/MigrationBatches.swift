/// Splits the SQL of a migration into requests.
///
/// Nodes limit the size of a request. SQLite also copies the rest of a request for each of its statements, so the time
/// for a single request would grow with the square of its size.
enum MigrationBatches {
    /// Returns the text in pieces of whole statements. A piece ends with the first statement that reaches `size` bytes.
    static func split(_ sql: String, size: Int = 32 << 10) -> [String] {
        guard sql.utf8.count > size else { return [sql] }
        let bytes = Array(sql.utf8)
        var (batches, start) = ([String](), 0)
        var scanner = SQLScanner()
        // The current word in lowercase, and the two words or semicolons before it.
        var (word, previous) = ("", ("", ""))
        var isInTrigger = false
        for (index, byte) in bytes.enumerated() {
            scanner.scan(byte)
            let isLetter = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
            if !scanner.isInText, isLetter || byte == UInt8(ascii: "_") || byte >= 0x80 {
                word.unicodeScalars.append(Unicode.Scalar(byte | 0x20))
                continue
            }
            if !word.isEmpty {
                if word == "trigger", ["create", "temp", "temporary"].contains(previous.1) { isInTrigger = true }
                (word, previous) = ("", (previous.1, word))
            }
            guard byte == UInt8(ascii: ";"), !scanner.isInText else { continue }
            // The statements in the body of a trigger end with semicolons too. The trigger ends with `; END;`.
            if previous == (";", "end") { isInTrigger = false }
            previous = (previous.1, ";")
            if !isInTrigger, index + 1 - start >= size {
                batches.append(String(decoding: bytes[start...index], as: UTF8.self))
                start = index + 1
            }
        }
        return start == bytes.count ? batches : batches + [String(decoding: bytes[start...], as: UTF8.self)]
    }
}
