public import DqliteMembership
public import NIOCore

/// The configuration of a connection.
public struct DqliteConnectionConfiguration: Hashable, Sendable {
    /// An encoding of the protocol.
    public enum Encoding: Hashable, Sendable {
        /// Supports many sessions and many concurrent requests on one connection. Only swift-dqlite nodes understand
        /// it.
        case protobuf
        /// Supports one request at a time. All dqlite nodes understand it.
        case dqlite
    }

    /// The encoding to use.
    ///
    /// Nodes of C dqlite need the dqlite encoding, and their protocol cannot do everything:
    ///
    /// - Each concurrent call needs its own connection. The client opens them, and keeps up to 16 idle ones. In a
    ///   batch, each statement takes a round trip.
    /// - State ends with the call. To keep BEGIN, PRAGMAs, or TEMP tables, use `withConnection`. Any other call that
    ///   leaves a transaction open fails.
    /// - The node does not report the outcome of a failed write. After an I/O error, it is `unknown`, and the client
    ///   does not retry the write. If a statement with `OR FAIL` keeps rows, the client reports `notCommitted`.
    /// - Do not continue a transaction after `RAISE(ROLLBACK)`, or after `ON CONFLICT ROLLBACK` in the schema. The node
    ///   would commit each later statement separately. The client prevents this for other errors that roll back.
    /// - Cancellation and timeouts end the call immediately, but the node sends the rest of its result.
    /// - ``readConsistency`` is not supported, and a former leader can return old data until it notices that it was
    ///   replaced.
    /// - `deleteDatabase` is not supported, and values have the restrictions in `docs/sql.md`.
    ///
    /// C dqlite 1.11 has further limits. The client rejects writes with RETURNING, because the node would not commit
    /// them, and statements with more than 255 parameters, because the node would misread them. A second writer does
    /// not wait, but fails with SQLITE_BUSY, so use `write`.
    public var encoding: Encoding = .protobuf
    /// The time limit for connecting to the node and opening the database.
    public var connectTimeout: Duration = .seconds(5)
    /// The time limit for a response, or for the first row of a query. `nil` means no limit. ``DqliteCallOptions`` can
    /// override it for a single call.
    public var callTimeout: Duration? = .seconds(5)
    /// How current the data of reads must be, or `nil` for the node's default. Only the protobuf encoding supports
    /// this setting, and ``DqliteCallOptions`` can override it for a single call.
    ///
    /// With ``DqliteCallOptions/ReadConsistency/local(maximumLag:after:)`` and
    /// ``DqliteCallOptions/ReadConsistency/stale(maximumLag:)``, every node of the cluster opens databases and runs
    /// reads. Otherwise, only the leader does.
    public var readConsistency: DqliteCallOptions.ReadConsistency?
    /// Whether SQL reaches the node as it is written. Otherwise, the client adapts each comparison with a `Decimal`, a
    /// date, or a `UUID`, which can keep SQLite from using an index. ``DqliteCallOptions`` can override this setting.
    ///
    /// The adapted comparisons follow these rules:
    ///
    /// - Decimals, such as those of ``DqliteForm/DecimalAsText``, compare as numbers. `amount < \(decimal)` with a bare
    ///   column throws an error, because ORDER BY may sort that column as text. For a column with a decimal collation,
    ///   use a generated function or this setting.
    /// - A comparison with a computed value, as in `sum(amount) > \(decimal)`, fails if the `Decimal` has more than 15
    ///   digits, because SQLite would round it. To allow that, write `CAST(\(decimal) AS NUMERIC)`.
    /// - In a row value such as `(amount, id) > (\(decimal), \(id))`, a plain column compares as it does in ORDER BY,
    ///   so no page misses a row. The client still adapts a comparison with an expression there.
    /// - UUIDs and dates match JSON properties, with or without ``DqliteAsColumn``. That holds for
    ///   `details ->> 'owner' = \(uuid)`, and for the values of `json_each`. For `<` to use an index on a property
    ///   without the attribute, pass the value as JSON stores it: an uppercase UUID, or a number of milliseconds.
    /// - Comparing text with a computed number throws an error. For `unixepoch() < \(date)`, pass a
    ///   `DqliteStored<DqliteForm.UnixSeconds>`. For `count(*) > \(string)`, pass a number. With a `String`, `=` keeps
    ///   SQLite's meaning: no text equals a computed number.
    public var sendsSQLUnchanged = false
    /// The largest number of bytes of a result that the client buffers until the program reads them.
    public var resultWindow = 256 * 1024
    /// The size in bytes of the largest row that the client accepts. It may exceed ``resultWindow``. With the protobuf
    /// encoding, a query with a larger row fails with ``DqliteError/Code-swift.struct/rowTooLarge``. The dqlite
    /// encoding limits only the size of frames.
    public var maximumRowSize = 16 * 1024 * 1024
    /// The size in bytes of the largest frame that the client accepts. If the node sends a larger frame, the client
    /// closes the connection.
    ///
    /// It must be at least as large as ``maximumRowSize`` and ``resultWindow``, and at most 64 MiB with the protobuf
    /// encoding.
    public var maximumFrameSize = 64 * 1024 * 1024
    /// The largest number of requests that may wait on one connection, including requests in flight. Further requests
    /// fail with ``DqliteError/Code-swift.struct/tooManyRequests``.
    public var maximumQueuedRequests = 1024
    /// The time limit for the response to a canceled request. If the node exceeds it, the client closes the connection.
    public var interruptTimeout: Duration = .seconds(10)
    /// The certificates with which the client encrypts its connections, and verifies the nodes. If this is set, the
    /// client never uses plain text.
    public var tls: DqliteTLSConfiguration?
    /// Connects to a node, for example through a tunnel. The default, `nil`, uses a socket. With ``tls``, the client
    /// encrypts the connection that this returns.
    ///
    /// The closure receives the address of the node, and an event loop for the connection. It returns an active channel
    /// that reads and writes values of the type `ByteBuffer`.
    public var dial: Dial? {
        get { self.dialBox?.dial }
        set { self.dialBox = newValue.map { DialBox($0) } }
    }
    private var dialBox: DialBox?

    /// See ``dial``.
    public typealias Dial = @Sendable (_ address: String, _ eventLoop: any EventLoop) -> EventLoopFuture<any Channel>

    /// Makes a closure equal to its copies.
    private final class DialBox: Hashable, Sendable {
        let dial: Dial

        init(_ dial: @escaping Dial) { self.dial = dial }

        static func == (left: DialBox, right: DialBox) -> Bool { left === right }
        func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
    }

    /// Creates a configuration with the default values.
    public init() {}

    /// Creates a configuration with the default values and the given encoding.
    public init(encoding: Encoding) { self.encoding = encoding }

    /// A description of the first invalid setting, or `nil` if the configuration is valid.
    var problem: String? {
        if self.resultWindow < 4096 { return "resultWindow is below 4096 bytes" }
        if self.maximumFrameSize < 64 * 1024 { return "maximumFrameSize is below 64 KiB" }
        if self.maximumRowSize < 1 { return "maximumRowSize is not positive" }
        if self.maximumQueuedRequests < 1 { return "maximumQueuedRequests is not positive" }
        if self.maximumRowSize > self.maximumFrameSize { return "maximumRowSize is above maximumFrameSize" }
        if self.resultWindow > self.maximumFrameSize { return "resultWindow is above maximumFrameSize" }
        if self.encoding == .protobuf, self.maximumFrameSize > 64 * 1024 * 1024 {
            return "maximumFrameSize is above 64 MiB, the largest frame of the protobuf encoding"
        }
        if self.encoding == .dqlite, self.readConsistency != nil {
            return "the dqlite encoding does not support readConsistency"
        }
        if self.interruptTimeout <= .zero { return "interruptTimeout is not positive" }
        if let callTimeout = self.callTimeout, callTimeout <= .zero { return "callTimeout is not positive" }
        if self.connectTimeout <= .zero { return "connectTimeout is not positive" }
        return nil
    }
}
