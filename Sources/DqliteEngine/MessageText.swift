/// Returns a text such as "1 page" or "2 pages".
package func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }

extension StringProtocol {
    /// Replaces control characters, which the names of files and tables can contain.
    package func replacingControls(with mark: Unicode.Scalar) -> String {
        let scalars = self.unicodeScalars.map { $0.properties.generalCategory == .control ? mark : $0 }
        return String(String.UnicodeScalarView(scalars))
    }
}
