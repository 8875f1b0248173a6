/// Converts the contents of files to the one form of text that the generator works with.
enum TextEncoding {
    private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]

    /// Returns text in UTF-8, without the byte order mark at its start. Returns the bytes unchanged unless they are
    /// valid UTF-16 or UTF-32.
    static func utf8(from bytes: [UInt8]) -> [UInt8] {
        let converted = self.converted(bytes, from: UTF32.self) ?? self.converted(bytes, from: UTF16.self) ?? bytes
        return converted.starts(with: self.byteOrderMark) ? Array(converted.dropFirst(3)) : converted
    }

    /// Converts text that starts with a byte order mark or an ASCII character. Either one shows the order of the bytes.
    private static func converted<Encoding: Unicode.Encoding>(_ bytes: [UInt8], from encoding: Encoding.Type)
        -> [UInt8]?
    {
        let width = Encoding.CodeUnit.bitWidth / 8
        guard !bytes.isEmpty, bytes.count.isMultiple(of: width) else { return nil }
        for isBigEndian in [false, true] {
            func unit(_ start: Int) -> Encoding.CodeUnit {
                (0..<width).reduce(0) {
                    $0 << 8 | Encoding.CodeUnit(bytes[start + (isBigEndian ? $1 : width - 1 - $1)])
                }
            }
            guard unit(0) == 0xfeff || (1..<128).contains(unit(0)) else { continue }
            let units = stride(from: 0, to: bytes.count, by: width).map(unit)
            return String(validating: units, as: encoding).map { Array($0.utf8) }
        }
        return nil
    }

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

    /// Returns the offsets of the sequences that are not UTF-8.
    static func invalidOffsets(in bytes: [UInt8]) -> [Int] {
        if String(validating: bytes, as: UTF8.self) != nil { return [] }
        var (parser, iterator) = (UTF8.ForwardParser(), bytes.makeIterator())
        var (offsets, offset) = ([Int](), 0)
        while true {
            switch parser.parseScalar(from: &iterator) {
            case .valid(let sequence): offset += sequence.count
            case .error(let length):
                offsets.append(offset)
                offset += length
            case .emptyInput: return offsets
            }
        }
    }
}
