/// The meaning of the text that says where a continuous backup is.
enum BackupLocation: Equatable {
    case directory(String)
    /// The prefix is empty, or ends with a slash.
    case s3(bucket: String, prefix: String)

    /// Returns `nil` if the text is neither a path nor a location in S3.
    init?(_ text: String) {
        guard !text.isEmpty, !text.utf8.contains(0) else { return nil }
        // A mistyped URL must not become a local directory.
        guard let url = text.wholeMatch(of: /([A-Za-z][A-Za-z0-9+.-]+):(.*)/) else {
            self = .directory(text)
            return
        }
        guard url.1.lowercased() == "s3", let parts = url.2.wholeMatch(of: /\/\/([A-Za-z0-9._-]+)(\/[^?@]*)?/) else {
            return nil
        }
        let folders = (parts.2 ?? "").split(separator: "/")
        guard !folders.contains("."), !folders.contains("..") else { return nil }
        self = .s3(bucket: String(parts.1), prefix: folders.map { $0 + "/" }.joined())
    }

    /// Returns a URL without the parts that can contain a key. Returns a path as it is.
    static func redacted(_ text: String) -> String {
        guard let start = text.firstRange(of: "://")?.upperBound else { return text }
        var rest = text[start...]
        if let end = rest.lastIndex(of: "@") { rest = "…" + rest[end...] }
        if let query = rest.firstIndex(of: "?") { rest = rest[...query] + "…" }
        return String(text[..<start] + rest)
    }
}

extension DqliteNodeConfiguration.ContinuousBackup {
    /// The location for messages.
    package var place: String { self.location.map(BackupLocation.redacted) ?? "the program's storage" }

    /// The location without optional slashes, and with the server of a bucket.
    var comparablePlace: String {
        switch self.storage == nil ? self.location.flatMap(BackupLocation.init) : nil {
        case nil: self.place
        case .directory(let path): (path.hasPrefix("/") ? "/" : "") + path.split(separator: "/").joined(separator: "/")
        case .s3(let bucket, let prefix):
            "s3://\(bucket)/\(prefix) at \((try? S3Bucket(bucket, self.s3))?.host ?? "an unknown server")"
        }
    }

    /// Returns the storage, without contacting it.
    func makeStorage() throws(DqliteNodeError) -> any DqliteBackupStorage {
        if let storage = self.storage { return storage }
        switch self.location.flatMap(BackupLocation.init) {
        case nil:
            throw DqliteNodeError(
                .invalidConfiguration,
                "the location of the backup is \(BackupLocation.redacted(self.location ?? "").debugDescription), but "
                    + "must be a directory, or s3://BUCKET/PREFIX without keys")
        case .directory(let path): return DqliteBackupDirectory(path)
        #if S3
            case .s3(let bucket, let prefix): return try S3Storage(S3Bucket(bucket, self.s3), prefix: prefix)
        #else
            case .s3:
                throw DqliteNodeError(
                    .invalidConfiguration,
                    "this program was built without S3, so it cannot use \(self.place); enable the trait S3 (see "
                        + "docs/backups.md)")
        #endif
        }
    }
}
