/// A certificate or a key in a PEM file.
package struct PEMBlock {
    /// The words after "BEGIN", such as "CERTIFICATE".
    package let label: String
    /// The block in the strict form that parsers accept.
    package let text: String

    /// Finds the blocks of a file, whatever its line ends and its indentation are. The file may have text between the
    /// blocks, and lack the line breaks between them.
    ///
    /// - Returns: `nil` if a block does not end.
    package static func all(in bytes: [UInt8]) -> [PEMBlock]? {
        var rest = String(decoding: bytes, as: UTF8.self)[...]
        var blocks: [PEMBlock] = []
        while let begin = rest.firstRange(of: "-----BEGIN ") {
            let label = String(rest[begin.upperBound...].prefix { $0 != "-" })
            guard let end = rest[begin.upperBound...].firstRange(of: "-----END \(label)-----") else { return nil }
            let body = rest[begin.upperBound..<end.lowerBound].dropFirst(label.count + 5)
            let digits = Array(body.utf8.filter { $0 > 32 })
            let lines = stride(from: 0, to: digits.count, by: 64).map {
                String(decoding: digits[$0..<min($0 + 64, digits.count)], as: UTF8.self) + "\n"
            }
            blocks.append(
                PEMBlock(label: label, text: "-----BEGIN \(label)-----\n\(lines.joined())-----END \(label)-----\n"))
            rest = rest[end.upperBound...]
        }
        return blocks
    }

    package var isCertificate: Bool { self.label == "CERTIFICATE" }
    package var isKey: Bool { self.label.hasSuffix("PRIVATE KEY") }
    package var isEncrypted: Bool { self.label.hasPrefix("ENCRYPTED") || self.text.contains("Proc-Type:4,ENCRYPTED") }
}
