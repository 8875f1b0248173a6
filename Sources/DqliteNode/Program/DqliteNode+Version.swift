import DqliteRaft

extension DqliteNode {
    /// The version of this package.
    public static let programVersion = Release.programVersion

    /// The formats of data directories that a node opens. New clusters have the last one as their version.
    public static var formats: ClosedRange<Int> { 1...Int(ClusterVersion.newest.rawValue) }
}
