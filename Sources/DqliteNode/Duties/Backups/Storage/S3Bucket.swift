import DqliteFiles
import DqliteTransport

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The address of a bucket and the source of its keys, from the settings and the usual variables of S3 tools.
struct S3Bucket: Sendable {
    typealias Keys = DqliteNodeConfiguration.S3.Keys

    /// The scheme, the host, and the port.
    let origin: String
    /// The value of the header `Host`.
    let host: String
    /// The path of the bucket, without percent-encoding. It can be empty if the host names the bucket.
    let path: String
    let region: String
    /// A file with the authorities to trust, or `nil` for those of the system.
    let authorities: String?
    let keys: @Sendable () async throws -> Keys

    init(
        _ bucket: String, _ settings: DqliteNodeConfiguration.S3,
        variable: (String) -> String? = { getenv($0).map { String(cString: $0) } }
    ) throws(DqliteNodeError) {
        func first(_ names: String...) -> String? {
            names.compactMap { variable($0).map { String($0.trimmed.unquoted) } }.first { !$0.isEmpty }
        }
        let region = settings.region ?? first("AWS_REGION", "AWS_DEFAULT_REGION")
        guard region?.wholeMatch(of: /[A-Za-z0-9_-]+/) != nil || region == nil else {
            throw Self.error("the region of S3 must be a name such as eu-central-1")
        }
        // China and other partitions of AWS have their own domains.
        let usual = region.flatMap { $0.wholeMatch(of: /(?!cn-)[a-z]{2}(?:-gov)?-[a-z]+-[0-9]+/)?.0 }
        // The certificates of AWS do not cover names of buckets with periods.
        let amazon = usual.map { "https://\(bucket.contains(".") ? "" : "{bucket}.")s3.\($0).amazonaws.com" }
        guard let endpoint = settings.endpoint ?? first("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL") ?? amazon else {
            let reason = region.map { ", because \($0) is no region of amazonaws.com" }
            throw Self.error(
                "name the server of S3 in DQLITE_S3_ENDPOINT" + (reason ?? ", or a region of AWS in DQLITE_S3_REGION"))
        }
        let pattern = /(?i)(https?):\/\/([a-z0-9._-]+|\[[0-9a-f:.]+\])(:[0-9]{1,5})?((?:\/[a-z0-9_-][a-z0-9._-]*)*)\/*/
        guard let url = endpoint.replacing("{bucket}", with: bucket).wholeMatch(of: pattern) else {
            throw Self.error(
                "the endpoint of S3 is \(BackupLocation.redacted(endpoint).debugDescription), but must be "
                    + "https://HOST[:PORT][/PATH] or the same with http, without keys")
        }
        self.host = url.2.lowercased() + (url.3 ?? "")
        self.origin = url.1.lowercased() + "://" + self.host
        self.path = url.4 + (endpoint.contains("{bucket}") ? "" : "/" + bucket)
        self.region = region ?? "us-east-1"
        self.authorities = settings.ca ?? first("AWS_CA_BUNDLE")
        if let keys = settings.keys {
            self.keys = keys
        } else if let file = settings.keysFile {
            let profile = first("AWS_PROFILE")
            self.keys = { try await blocking { try Self.keys(inFile: file, profile: profile) } }
        } else if let keys = Self.keys({ first($0) }) {
            self.keys = { keys }
        } else {
            throw Self.error("S3 needs keys; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or DQLITE_S3_KEYS_FILE")
        }
    }

    /// Reads lines of the form `NAME = VALUE`. Of a file with profiles, it reads only the named one. Without a name,
    /// that is the only one, or `default`.
    static func keys(inFile path: String, profile name: String? = nil) throws(DqliteNodeError) -> Keys {
        var profiles: [String: [TextFile.Line]] = [:]
        var current: String?
        for line in try TextFile.lines(of: path, from: SmallFile.Cache()) {
            if let header = line.text.prefixMatch(of: /\[([^\]]*)\]/) {
                current = String(header.1.trimmed)
            } else {
                profiles[current ?? "default", default: []].append(line)
            }
        }
        let profile =
            current == nil ? "default" : name ?? (profiles.count == 1 ? profiles.keys.first : nil) ?? "default"
        var values: [String: String] = [:]
        for line in profiles[profile] ?? [] {
            guard let parts = line.text.wholeMatch(of: /(?:export\s+)?([\w.-]+)\s*[=:]\s*(.*?)(?:\s+#.*)?/) else {
                throw line.error("the line does not have the form NAME=VALUE")
            }
            values[parts.1.uppercased()] = String(parts.2.unquoted)
        }
        guard let keys = Self.keys({ values[$0].flatMap { $0.isEmpty ? nil : $0 } }) else {
            let place = current == nil ? path : "the profile \(profile.debugDescription) of \(path)"
            throw Self.error("\(place) must set aws_access_key_id and aws_secret_access_key")
        }
        return keys
    }

    private static func keys(_ value: (String) -> String?) -> Keys? {
        guard let id = value("AWS_ACCESS_KEY_ID"), let secret = value("AWS_SECRET_ACCESS_KEY") else { return nil }
        return Keys(id: id, secret: secret, token: value("AWS_SESSION_TOKEN"))
    }

    private static func error(_ message: String) -> DqliteNodeError { DqliteNodeError(.invalidConfiguration, message) }
}
