import DqliteEngine
import DqliteProtocol
import DqliteWire

/// The encoded body of a request to the engine.
struct RequestBody: RequestBytes {
    let bytes: [UInt8]

    func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.bytes.withUnsafeBytes { body($0) }
    }
}

/// Collects the engine's response to a request.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class ResponseCollector: ResponseSink, @unchecked Sendable {
    private var part: [UInt8] = []
    private var rows: [[Value]] = []
    private let ended: (Result<[[Value]], EngineError>) -> Void
    /// Called when the result pauses after a few rows, or `nil` if it never does.
    private let paused: (() -> Void)?

    init(paused: (() -> Void)? = nil, ended: @escaping (Result<[[Value]], EngineError>) -> Void) {
        self.paused = paused
        self.ended = ended
    }

    func result(_ response: ResultResponse) { self.ended(.success([])) }
    func statement(_ response: StatementResponse) { self.ended(.success([])) }
    func empty() { self.ended(.success([])) }
    func failure(_ error: EngineError) { self.ended(.failure(error)) }
    var partLimit: Int { self.paused == nil ? .max : 256 }
    func discardPart() { self.part = [] }
    func blocked(bytesNeeded: Int) {}

    func write(atLeast capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        self.part += [UInt8](unsafeUninitializedCapacity: capacity) { memory, count in
            count = body(UnsafeMutableRawBufferPointer(memory))
        }
    }

    func endPart(more: Bool) -> Bool {
        let response = self.part.withUnsafeBytes { bytes -> RowsResponse in
            var reader = WordReader(bytes, message: "RowsResponse")
            guard let response = try? RowsResponse(dqlite: &reader, revision: 0) else {
                preconditionFailure("the engine returned an invalid RowsResponse")
            }
            return response
        }
        self.part = []
        let width = max(1, response.columns.count)
        for start in stride(from: 0, to: response.values.count, by: width) {
            self.rows.append(Array(response.values[start..<start + width]))
        }
        if more { self.paused?() } else { self.ended(.success(self.rows)) }
        return self.paused == nil
    }
}
