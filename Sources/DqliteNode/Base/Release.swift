enum Release {
    /// The version of this package. Scripts read this line.
    static let programVersion = "0.11.0-dev"
}
