/// An event for which a program has given no cause. It is a violation, unless the harness has given one.
package struct Finding: Codable, Sendable, CustomStringConvertible {
    package var description: String
    /// The causes of which each would explain it. A wrong result has none.
    package var causes: Set<Cause>

    package init(_ description: String, causes: Set<Cause> = []) {
        (self.description, self.causes) = (description, causes)
    }
}
