import DqliteClient

/// Appends to a buffer of output. These functions run for each cell, so they take no generic sequences.
extension [UInt8] {
    mutating func append(bytes: Bytes) { self.append(contentsOf: bytes) }

    @inline(__always)
    mutating func append(ascii text: StaticString) {
        for index in 0..<text.utf8CodeUnitCount { self.append(text.utf8Start[index]) }
    }

    mutating func append(text: String) {
        var text = text
        text.withUTF8 { self.append(bytes: $0) }
    }

    mutating func append(decimal number: Int64) {
        if number < 0 { self.append(ascii: "-") }
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
            var (rest, start) = (number.magnitude, digits.count)
            repeat {
                start -= 1
                digits[start] = UInt8(ascii: "0") + UInt8(rest % 10)
                rest /= 10
            } while rest > 0
            self.append(bytes: Bytes(rebasing: digits[start...]))
        }
    }

    mutating func append(hex bytes: Bytes) {
        let digits = ("0123456789abcdef" as StaticString).utf8Start
        let start = self.count
        self.append(0, count: 2 * bytes.count)
        self.withUnsafeMutableBufferPointer { output in
            for index in 0..<bytes.count {
                output[start + 2 * index] = digits[Int(bytes[index] >> 4)]
                output[start + 2 * index + 1] = digits[Int(bytes[index] & 15)]
            }
        }
    }

    mutating func append(_ byte: UInt8, count: Int) { self.append(contentsOf: repeatElement(byte, count: count)) }

    /// Calls `body` with the bytes from an index on.
    @inline(__always)
    func withBytes<Result>(from start: Int, _ body: (Bytes) -> Result) -> Result {
        self.withUnsafeBufferPointer { body(Bytes(rebasing: $0[start...])) }
    }
}

extension DqliteCell {
    /// Calls `body` with a range from the content of this cell, without copying it.
    @inline(__always)
    func withBytes(in range: Range<Int>, _ body: (Bytes) -> Void) {
        self.memory.withBytes(in: range) { body($0.assumingMemoryBound(to: UInt8.self)) }
    }
}
