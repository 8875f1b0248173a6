/// The start of a node's own files: eight characters that name the kind of the file, and the number of its format.
public enum FileFormat {
    /// Returns the format of a file if it is newer than this program knows. Nothing else can be said about such a file,
    /// not even whether it matches its checksum.
    public static func newer(in bytes: [UInt8]) -> UInt32? {
        guard bytes.count >= 12, bytes.starts(with: "dqlit".utf8) else { return nil }
        let format = bytes[8..<12].reversed().reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        return format > 1 ? format : nil
    }
}
