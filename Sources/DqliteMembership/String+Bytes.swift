extension String {
    /// Returns `true` if two names of databases are the same. `==` also accepts other Unicode forms, but a node does
    /// not.
    package func hasSameBytes(as other: String) -> Bool { self.utf8.elementsEqual(other.utf8) }
}
