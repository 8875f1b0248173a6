/// Converts a file to UTF-8 while it arrives, and removes its byte order mark.
///
/// Invalid input stays invalid, so that the reader of the text can name its line.
struct TextDecoder {
    enum Encoding {
        case utf8
        case utf16(isBigEndian: Bool)
        case windows1252

        init?(name: String) {
            switch name.lowercased().filter({ $0 != "-" }) {
            case "utf8": self = .utf8
            case "utf16", "utf16le": self = .utf16(isBigEndian: false)
            case "utf16be": self = .utf16(isBigEndian: true)
            // Windows-1252 has letters where Latin-1 has control characters that no file uses.
            case "windows1252", "cp1252", "latin1", "iso88591": self = .windows1252
            default: return nil
            }
        }
    }

    /// A byte that UTF-8 never contains.
    private static let invalid: UInt8 = 0xff
    /// The characters of Windows-1252 from 0x80 to 0x9f. All others have the same number in Unicode.
    private static let windowsCharacters = Array(
        "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ".unicodeScalars)

    private let encoding: Encoding
    /// The number of bytes of the byte order mark that are still to come.
    private var markSize = 0
    /// The start of a character of UTF-16.
    private var firstByte: UInt8?
    private var leadSurrogate: UInt32?

    /// - Parameters:
    ///   - start: The first bytes of the file, at least three if it has them. They are not consumed.
    ///   - encoding: The encoding of a file without a byte order mark, or `nil` for UTF-8 or UTF-16.
    init(start: [UInt8], encoding: Encoding?) {
        if start.starts(with: [0xef, 0xbb, 0xbf]) {
            self.encoding = .utf8
            self.markSize = 3
        } else if start.starts(with: [0xff, 0xfe]) || start.starts(with: [0xfe, 0xff]) {
            self.encoding = .utf16(isBigEndian: start[0] == 0xfe)
            self.markSize = 2
        } else if start.count >= 2, (start[0] == 0) != (start[1] == 0) {
            self.encoding = encoding ?? .utf16(isBigEndian: start[0] == 0)
        } else {
            self.encoding = encoding ?? .utf8
        }
    }

    /// Returns the text of the next bytes. Pass none at the end of the file.
    mutating func decode(_ bytes: [UInt8]) -> [UInt8] {
        if bytes.isEmpty { return self.firstByte == nil && self.leadSurrogate == nil ? [] : [Self.invalid] }
        let rest = bytes.dropFirst(self.markSize)
        self.markSize -= bytes.count - rest.count
        var text: [UInt8] = []
        switch self.encoding {
        case .utf8: return Array(rest)
        case .windows1252:
            for byte in rest {
                let isSpecial = byte & 0xe0 == 0x80
                Self.append(isSpecial ? Self.windowsCharacters[Int(byte) - 0x80].value : UInt32(byte), to: &text)
            }
        case .utf16(let isBigEndian):
            for byte in rest {
                guard let first = self.firstByte.take() else {
                    self.firstByte = byte
                    continue
                }
                var unit = isBigEndian ? UInt32(first) << 8 | UInt32(byte) : UInt32(byte) << 8 | UInt32(first)
                if let lead = self.leadSurrogate.take() {
                    let isTrail = unit & 0xfc00 == 0xdc00
                    if isTrail {
                        unit = 0x10000 + ((lead & 0x3ff) << 10 | unit & 0x3ff)
                    } else {
                        text += [Self.invalid]
                    }
                }
                if unit >> 10 == 0xd800 >> 10 { self.leadSurrogate = unit } else { Self.append(unit, to: &text) }
            }
        }
        return text
    }

    private static func append(_ value: UInt32, to text: inout [UInt8]) {
        if value < 0x80 { return text.append(UInt8(value)) }
        if let scalar = Unicode.Scalar(value) { text += scalar.utf8 } else { text.append(self.invalid) }
    }
}
