/// Gives text in UTF-8 the one form that the generator works with, and finds the bytes that are not UTF-8.
enum TextEncoding {
    static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]

    /// Converts all line ends to line feeds, and removes the byte order marks that joined files have in later lines.
    static func normalized(_ bytes: [UInt8]) -> [UInt8] {
        let (carriageReturn, lineFeed) = (UInt8(ascii: "\r"), UInt8(ascii: "\n"))
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count)
        var index = 0
        while index < bytes.count {
            let start = index
            if bytes[index] == carriageReturn {
                while index < bytes.count, bytes[index] == carriageReturn { index += 1 }
                // A file that was converted twice has two carriage returns before each line feed.
                if index == bytes.count || bytes[index] != lineFeed {
                    result += repeatElement(lineFeed, count: index - start)
                }
            } else if bytes[index] == 0xef, result.last ?? lineFeed == lineFeed,
                bytes[index...].starts(with: self.byteOrderMark)
            {
                index += self.byteOrderMark.count
            } else {
                result.append(bytes[index])
                index += 1
            }
        }
        return result
    }

    /// Returns the offset of the first sequence that is not UTF-8, or `nil` if there is none.
    static func firstInvalidOffset(in bytes: [UInt8]) -> Int? {
        if String(validating: bytes, as: UTF8.self) != nil { return nil }
        var (parser, iterator, offset) = (UTF8.ForwardParser(), bytes.makeIterator(), 0)
        while case .valid(let sequence) = parser.parseScalar(from: &iterator) { offset += sequence.count }
        return offset
    }
}
