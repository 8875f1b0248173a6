/// The apostrophe that keeps a spreadsheet from running exported text as a formula.
///
/// Text that already looks marked gets another mark. The import can therefore always remove exactly one.
enum FormulaMark {
    static let byte = UInt8(ascii: "'")

    /// Returns `true` if the export marks this text. A mark in front of the text does not change the result.
    static func isNeeded(by text: Bytes) -> Bool {
        var index = text.firstIndex { $0 != Self.byte } ?? text.count
        while index < text.count, let scalar = Unicode.Scalar(at: index, in: text) {
            switch scalar {
            // Spreadsheets for East Asia also accept the full-width signs.
            case "=", "+", "-", "@", "＝", "＋", "－", "＠": return true
            case "!"..."~": return false
            case _ where scalar.properties.isWhitespace: index += UTF8.width(scalar)
            default: return false
            }
        }
        return false
    }
}

/// Counts the cells whose text an export as CSV has changed.
struct CSVChanges {
    var marked: Int = 0
    var escaped: Int = 0

    /// Reports the changes on standard error, and returns `true` if there are any.
    @discardableResult
    func report() -> Bool {
        let changes: [(count: Int, what: String)] = [
            (self.marked, "an apostrophe in front, so that no spreadsheet runs a formula"),
            (self.escaped, #"escapes such as \xe9 for bytes that are not UTF-8"#),
        ]
        for (count, what) in changes where count > 0 {
            StandardStreams.report("\(count) \(count == 1 ? "cell" : "cells") got \(what) (--raw changes none)")
        }
        return changes.contains { $0.count > 0 }
    }
}
