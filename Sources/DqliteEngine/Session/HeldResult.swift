/// Collects the parts of a result that must not be sent before the statement is committed.
///
/// @unchecked: only the thread that runs the session's slice uses it.
final class HeldResult: RowSink, @unchecked Sendable {
    private(set) var parts: [[UInt8]] = []
    private var part: [UInt8] = []
    private(set) var size = 0
    private let limit: Int
    private let memory: SessionMemory

    /// - Parameters:
    ///   - limit: The maximum size of the result, in bytes.
    ///   - memory: The memory that the results of all sessions share.
    init(limit: Int, memory: SessionMemory) {
        self.limit = limit
        self.memory = memory
    }

    /// Creates a result that has ended.
    convenience init(parts: [[UInt8]], memory: SessionMemory) {
        self.init(limit: 0, memory: memory)
        self.parts = parts
        self.size = parts.reduce(0) { $0 + $1.count }
        memory.add(self.size)
    }

    deinit { self.memory.remove(self.size) }

    /// Ends the current part.
    func end() {
        self.parts.append(self.part)
        self.part = []
    }

    /// `available` does not include the bytes of this result.
    var partLimit: Int {
        max(0, min(self.limit - self.size, max(SessionMemory.harmless - self.size, self.memory.available)))
    }

    func write(atLeast capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        let bytes = [UInt8](unsafeUninitializedCapacity: capacity) { memory, count in
            count = body(UnsafeMutableRawBufferPointer(memory))
        }
        self.size += bytes.count
        self.memory.add(bytes.count)
        self.part += bytes
    }

    func endPart(more: Bool) -> Bool {
        self.end()
        return true
    }

    func discardPart() { self.part = [] }

    func blocked(bytesNeeded _: Int) {}
}
