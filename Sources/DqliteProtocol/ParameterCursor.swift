public import DqliteWire

/// Reads the parameters of a request in either encoding, without copying them. Do not use the cursor after the memory
/// of the request is freed.
public struct ParameterCursor {
    /// The number of parameters.
    public let count: Int

    @usableFromInline var words: WordReader
    @usableFromInline var types: UnsafeRawBufferPointer
    @usableFromInline var fields: ProtobufReader
    /// The protobuf key of the parameters, or 0 for the dqlite encoding.
    @usableFromInline let key: UInt32
    @usableFromInline var index = 0

    /// Creates a cursor for the next tuple of `reader`. Moves `reader` past the header of the tuple, but not past its
    /// values.
    @inlinable @inline(__always)
    public init(dqlite reader: inout WordReader, revision: UInt8) throws(WireError) {
        let header = try decodeDqliteTupleHeader(from: &reader, revision: revision)
        self.count = header.count
        self.types = header.types
        self.words = reader
        self.fields = ProtobufReader(UnsafeRawBufferPointer(start: nil, count: 0), message: "")
        self.key = 0
    }

    /// Creates a cursor for the `count` fields with the given key in a request in the protobuf encoding.
    @inlinable @inline(__always)
    public init(protobuf request: UnsafeRawBufferPointer, key: UInt32, count: Int, message: StaticString) {
        self.count = count
        self.types = UnsafeRawBufferPointer(start: nil, count: 0)
        self.words = WordReader(UnsafeRawBufferPointer(start: nil, count: 0), message: "")
        self.fields = ProtobufReader(request, message: message)
        self.key = key
    }

    /// Throws if the request contains bytes that belong to no parameter.
    ///
    /// In the dqlite encoding, text ends at the first NUL. If a client sends text with a NUL, the rest of this text
    /// would otherwise become the next parameter. In the protobuf encoding, a kind of value that this version does not
    /// know would otherwise become NULL.
    public func checkBytes() throws(WireError) {
        guard self.key == 0 else { return try self.checkKinds() }
        var cursor = self
        var remaining = cursor.words.remaining
        while let value = try cursor.next() {
            let size = remaining - cursor.words.remaining
            remaining = cursor.words.remaining
            switch value {
            case .text(let text), .iso8601(let text):
                let padded = UnsafeRawBufferPointer(start: text.baseAddress, count: size)
                guard padded[text.count...].allSatisfy({ $0 == 0 }) else { throw cursor.words.error(.surplusBytes) }
            default: break
            }
        }
        guard cursor.words.isAtEnd else { throw cursor.words.error(.surplusBytes) }
    }

    private func checkKinds() throws(WireError) {
        guard self.count > 0 else { return }
        var fields = self.fields
        while let key = try fields.nextKey() {
            guard key == self.key else {
                try fields.skip(key)
                continue
            }
            var value = try fields.nested("Value")
            var keys = value
            guard case .null = try ValueView(protobuf: &value) else { continue }
            var (isNull, isEmpty) = (false, true)
            while let key = try keys.nextKey() {
                (isNull, isEmpty) = (isNull || key == Value.ProtobufKey.null, false)
                try keys.skip(key)
            }
            guard isNull || isEmpty else { throw keys.error(.invalidValue) }
        }
    }

    /// Returns the next parameter, or `nil` after the last one.
    @inlinable @inline(__always)
    public mutating func next() throws(WireError) -> ValueView? {
        guard self.index < self.count else { return nil }
        if self.key == 0 {
            let code = self.types[self.index]
            self.index &+= 1
            return try ValueView(dqlite: &self.words, typeCode: code)
        }
        while let key = try self.fields.nextKey() {
            if key == self.key {
                self.index &+= 1
                var value = try self.fields.nested("Value")
                return try ValueView(protobuf: &value)
            }
            try self.fields.skip(key)
        }
        return nil
    }
}
