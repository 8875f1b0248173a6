/// A point in the history of a cluster. It lets a local read on one instance see what another instance has written or
/// read.
///
/// ```swift
/// let cookie = database.readToken.description
/// // On any instance:
/// let reader = database.reading(.local(after: DqliteReadToken(cookie)))
/// ```
/// The text has at most 20 digits. You need not sign it. A forged token, or one from another cluster, only makes the
/// read wait for the leader's confirmation.
public struct DqliteReadToken: Hashable, Comparable, Sendable, LosslessStringConvertible, Codable {
    let index: UInt64

    init(index: UInt64) { self.index = index }

    /// Parses the ``description`` of a token. Returns `nil` for any other text.
    public init?(_ description: String) {
        guard description.utf8.allSatisfy({ (0x30...0x39).contains($0) }), let index = UInt64(description) else {
            return nil
        }
        self.index = index
    }

    /// The token as text, for a cookie or a header.
    public var description: String { String(self.index) }

    /// Returns `true` if the second token includes more than the first one.
    public static func < (one: Self, other: Self) -> Bool { one.index < other.index }

    /// Decodes a token from its text.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let token = Self(try container.decode(String.self)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "the text is not a read token")
        }
        self = token
    }

    /// Encodes the token as its text.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(self.description)
    }
}
