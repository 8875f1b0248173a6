import DqliteProtocol

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Splits JSON into the texts of its values. `JSONDecoder` would lose the order of keys, the difference between 1 and
/// 1.0, and the text of nested values.
struct JSONScanner {
    private let bytes: UnsafeRawBufferPointer
    /// The offset of the next byte that is not a space.
    private(set) var position = 0

    init(_ bytes: UnsafeRawBufferPointer) {
        self.bytes = bytes
        self.skipSpaces()
    }

    var isAtEnd: Bool { self.position >= self.bytes.count }

    @inline(__always)
    private mutating func skipSpaces() {
        while !self.isAtEnd, self.bytes[self.position] <= 0x20 { self.position &+= 1 }
    }

    /// Skips a symbol and returns `true` if it is next.
    @inline(__always)
    mutating func take(_ symbol: Unicode.Scalar) -> Bool {
        guard !self.isAtEnd, self.bytes[self.position] == UInt8(ascii: symbol) else { return false }
        self.position &+= 1
        self.skipSpaces()
        return true
    }

    /// Returns the keys of an object after its opening brace, or `nil` if it is invalid.
    mutating func keys() -> [JSONText]? {
        var keys: [JSONText] = []
        while !self.take("}") {
            guard keys.isEmpty || self.take(","), let key = self.nextValue(), self.take(":"), self.nextValue() != nil
            else { return nil }
            keys.append(key)
        }
        return keys
    }

    /// Follows each key in a list of keys. UTF-8 never contains this byte.
    static var endOfKey: UInt8 { 0xff }

    /// Writes an object after its opening brace as a row. Returns `false` if it has other keys, is invalid, or does not
    /// fit.
    ///
    /// - Parameter keys: The JSON of `count` keys, each followed by ``endOfKey``.
    mutating func writeRow(keys: UnsafeRawBufferPointer, count: Int, to writer: inout CellRowsWriter) -> Bool {
        // Copies stay in registers.
        var (json, row, offset) = (self, writer, 0)
        guard row.beginRow(columnCount: count) else { return false }
        while offset < keys.count {
            guard offset == 0 || json.take(",") else { return false }
            while keys[offset] != Self.endOfKey {
                guard !json.isAtEnd, json.bytes[json.position] == keys[offset] else { return false }
                json.position &+= 1
                offset &+= 1
            }
            offset &+= 1
            json.skipSpaces()
            guard json.take(":"), let value = json.nextValue(), value.write(to: &row) else { return false }
        }
        guard json.take("}") else { return false }
        row.endRow()
        (self, writer) = (json, row)
        return true
    }

    /// Returns the next value, or `nil` if there is none, or if it does not end.
    @inline(__always)
    mutating func nextValue() -> JSONText? {
        guard !self.isAtEnd else { return nil }
        let start = self.position
        var hasEscapes = false
        switch Unicode.Scalar(self.bytes[start]) {
        case "\"": guard self.skipString(hasEscapes: &hasEscapes) else { return nil }
        case "[", "{":
            guard let end = self.endOfNested() else { return nil }
            self.position = end
        default:
            while !self.isAtEnd, !Self.endsWord(self.bytes[self.position]) { self.position &+= 1 }
            guard self.position > start else { return nil }
        }
        defer { self.skipSpaces() }
        let text = UnsafeRawBufferPointer(start: self.bytes.baseAddress! + start, count: self.position &- start)
        return JSONText(bytes: text, hasEscapes: hasEscapes)
    }

    @inline(__always)
    private static func endsWord(_ byte: UInt8) -> Bool {
        byte <= 0x20 || byte == UInt8(ascii: ",") || byte == UInt8(ascii: "}") || byte == UInt8(ascii: "]")
    }

    @inline(__always)
    private mutating func skipString(hasEscapes: inout Bool) -> Bool {
        var index = self.position &+ 1
        while index < self.bytes.count, self.bytes[index] != UInt8(ascii: "\"") {
            if self.bytes[index] == UInt8(ascii: "\\") {
                hasEscapes = true
                index &+= 1
            }
            index &+= 1
        }
        self.position = index &+ 1
        return index < self.bytes.count
    }

    /// Returns the offset after the array or the object that is next, or `nil` if it does not end.
    private func endOfNested() -> Int? {
        var (json, depth, hasEscapes) = (self, 0, false)
        repeat {
            guard !json.isAtEnd else { return nil }
            switch Unicode.Scalar(json.bytes[json.position]) {
            case "\"":
                guard json.skipString(hasEscapes: &hasEscapes) else { return nil }
                continue
            case "[", "{": depth += 1
            case "]", "}": depth -= 1
            default: break
            }
            json.position += 1
        } while depth > 0
        return json.position
    }
}

/// The text of a JSON value, in the memory of its ``JSONScanner``. It is never empty.
struct JSONText {
    let bytes: UnsafeRawBufferPointer
    /// Whether the value is a string with a backslash.
    fileprivate let hasEscapes: Bool

    @inline(__always)
    private var inQuotes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: self.bytes.baseAddress! + 1, count: self.bytes.count &- 2)
    }

    /// Calls `body` with the content of a string, or the text of an array or an object. Otherwise, returns `nil`.
    func withString<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result? {
        switch Unicode.Scalar(self.bytes[0]) {
        case "[", "{": body(self.bytes)
        case "\"" where self.hasEscapes: self.withUnescaped(body)
        case "\"": body(self.inQuotes)
        default: nil
        }
    }

    private func withUnescaped<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result? {
        withUnsafeTemporaryAllocation(byteCount: self.bytes.count, alignment: 1) { content in
            var (index, count) = (1, 0)
            while index < self.bytes.count - 1 {
                let isEscape = self.bytes[index] == UInt8(ascii: "\\")
                guard let byte = isEscape ? Self.byte(escapedAs: self.bytes[index + 1]) : self.bytes[index] else {
                    var string = try? JSONDecoder().decode(String.self, from: Data(self.bytes))
                    return string?.withUTF8 { body(UnsafeRawBufferPointer($0)) }
                }
                content[count] = byte
                count += 1
                index += isEscape ? 2 : 1
            }
            return body(UnsafeRawBufferPointer(rebasing: content[..<count]))
        }
    }

    /// Returns the byte for the letter after a backslash, or `nil` if that is rare or invalid.
    private static func byte(escapedAs letter: UInt8) -> UInt8? {
        switch Unicode.Scalar(letter) {
        case "\"", "\\", "/": letter
        case "n": UInt8(ascii: "\n")
        case "r": UInt8(ascii: "\r")
        case "t": UInt8(ascii: "\t")
        default: nil
        }
    }

    /// Writes the value that SQLite's `->>` would return, or returns `false` if there is none.
    @inline(__always)
    func write(to writer: inout CellRowsWriter) -> Bool {
        if self.bytes[0] == UInt8(ascii: "\""), !self.hasEscapes { return writer.text(self.inQuotes) }
        if self.writeShortNumber(to: &writer) { return true }
        var copy = writer
        defer { writer = copy }
        return self.writeOther(to: &copy)
    }

    @inline(never)
    private func writeOther(to writer: inout CellRowsWriter) -> Bool {
        if let isWritten = self.withString({ writer.text($0) }) { return isWritten }
        if self.isWord("null") {
            writer.null()
        } else if self.isWord("true") || self.isWord("false") {
            writer.integer(self.isWord("true") ? 1 : 0)
        } else {
            let number = String(decoding: self.bytes, as: UTF8.self)
            if let integer = Int64(number) {
                writer.integer(integer)
            } else {
                guard let real = Double(number) else { return false }
                writer.real(real)
            }
        }
        return true
    }

    @inline(__always)
    private func isWord(_ word: StaticString) -> Bool {
        self.bytes.elementsEqual(UnsafeRawBufferPointer(start: word.utf8Start, count: word.utf8CodeUnitCount))
    }

    /// Writes a number with at most 15 digits and no exponent. Returns `false` for any other text.
    @inline(__always)
    private func writeShortNumber(to writer: inout CellRowsWriter) -> Bool {
        let isNegative = self.bytes[0] == UInt8(ascii: "-")
        var (digits, count, scale): (Int64, Int, Int64) = (0, 0, 0)
        for index in (isNegative ? 1 : 0)..<self.bytes.count {
            let byte = self.bytes[index]
            if byte == UInt8(ascii: "."), scale == 0 {
                scale = 1
                continue
            }
            guard byte &- UInt8(ascii: "0") < 10, count < 15 else { return false }
            digits = digits &* 10 &+ Int64(byte &- UInt8(ascii: "0"))
            count &+= 1
            scale &*= 10
        }
        guard count > 0 else { return false }
        if scale == 0 {
            writer.integer(isNegative ? -digits : digits)
        } else {
            // Both operands are exact, so the quotient is the nearest REAL.
            writer.real((isNegative ? -1 : 1) * (Double(digits) / Double(scale)))
        }
        return true
    }
}
