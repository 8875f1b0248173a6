/// Something that a process under test has done wrong, or that keeps a harness from going on.
package struct HarnessFailure: Error, CustomStringConvertible {
    package let description: String
    /// Whether the harness has killed a process, because it took too long.
    package let isTimeout: Bool

    package init(_ description: String, isTimeout: Bool = false) {
        (self.description, self.isTimeout) = (description, isTimeout)
    }
}
