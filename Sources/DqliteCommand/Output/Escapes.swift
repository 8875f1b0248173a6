/// Copies text to the output, and replaces the characters that a format cannot contain.
final class Escapes: Sendable {
    /// Replaces only the bytes that are not a part of a UTF-8 character, with escapes such as `\xe9`.
    static let readable = Escapes { _ in nil }
    /// Also replaces the characters that control a terminal.
    static let safe = Escapes(Terminal.escape)

    /// Whether each byte needs more than a copy.
    private let stops: [Bool]
    /// The replacements of the ASCII characters, one after another.
    private let replacements: [UInt8]
    private let ranges: [Range<Int>]
    private let escape: @Sendable (Unicode.Scalar) -> String?

    /// - Parameters:
    ///   - checksUTF8: `false` to copy all bytes outside of ASCII, even invalid ones.
    ///   - escape: Returns the replacement of a character, or `nil` to keep it. Outside of ASCII, it can only replace
    ///     those that control a terminal.
    init(checksUTF8: Bool = true, _ escape: @escaping @Sendable (Unicode.Scalar) -> String?) {
        var replacements: [UInt8] = []
        let ranges = (0..<0x80 as Range<UInt8>).map { byte in
            let start = replacements.count
            replacements += (escape(Unicode.Scalar(byte)) ?? "").utf8
            return start..<replacements.count
        }
        self.stops = ranges.map { !$0.isEmpty } + repeatElement(checksUTF8, count: 0x80)
        self.replacements = replacements
        self.ranges = ranges
        self.escape = escape
    }

    /// Appends the text with its replacements.
    ///
    /// - Returns: `false` if it has replaced a byte that is not a part of a UTF-8 character.
    @discardableResult
    func append(_ text: Bytes, to output: inout [UInt8]) -> Bool {
        var isValid = true
        var (copied, index) = (0, self.firstStop(in: text, from: 0))
        while index < text.count {
            let scalar = Unicode.Scalar(at: index, in: text)
            let end = index + (scalar.map(UTF8.width) ?? 1)
            if scalar.map({ $0.isASCII || Terminal.isControl($0) }) ?? true {
                output.append(bytes: Bytes(rebasing: text[copied..<index]))
                copied = end
                if let scalar {
                    self.appendReplacement(of: scalar, to: &output)
                } else {
                    output.append(ascii: #"\x"#)
                    output.append(hex: Bytes(rebasing: text[index..<end]))
                    isValid = false
                }
            }
            index = self.firstStop(in: text, from: end)
        }
        output.append(bytes: Bytes(rebasing: text[copied...]))
        return isValid
    }

    /// Returns the text with its replacements.
    func applied(to text: [UInt8]) -> [UInt8] {
        var output: [UInt8] = []
        text.withUnsafeBufferPointer { _ = self.append($0, to: &output) }
        return output
    }

    @inline(__always)
    private func firstStop(in text: Bytes, from start: Int) -> Int {
        self.stops.withUnsafeBufferPointer { stops in
            var index = start
            while index < text.count, !stops[Int(text[index])] { index += 1 }
            return index
        }
    }

    private func appendReplacement(of scalar: Unicode.Scalar, to output: inout [UInt8]) {
        guard scalar.isASCII else { return output.append(text: self.escape(scalar) ?? String(scalar)) }
        for index in self.ranges[Int(scalar.value)] { output.append(self.replacements[index]) }
    }
}
