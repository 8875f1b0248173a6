import CDqliteZlib

/// Compresses the pages of a continuous backup.
enum Zlib {
    enum Level: CInt {
        /// For rounds, which must keep up with the writes.
        case fast = 1
        /// For data that is rarely written. It needs half as much time again, and saves another tenth.
        case thorough = 4
    }

    /// Returns `nil` unless the result is shorter.
    static func compressed(_ bytes: ArraySlice<UInt8>, level: Level) -> [UInt8]? {
        let (status, result) = Self.transform(bytes, capacity: bytes.count) {
            compress2($0, $1, $2, $3, level.rawValue)
        }
        return status == Z_OK && result.count < bytes.count ? result : nil
    }

    /// Returns `nil` unless the result has exactly this size. It never allocates more.
    static func decompressed(_ bytes: ArraySlice<UInt8>, size: Int) throws -> [UInt8]? {
        let (status, result) = Self.transform(bytes, capacity: size) { uncompress($0, $1, $2, $3) }
        guard status != Z_MEM_ERROR else { throw DqliteNodeError(.backup, "zlib has run out of memory") }
        return status == Z_OK && result.count == size ? result : nil
    }

    private static func transform(
        _ bytes: ArraySlice<UInt8>, capacity: Int,
        _ call: (UnsafeMutablePointer<UInt8>?, UnsafeMutablePointer<uLong>, UnsafePointer<UInt8>?, uLong) -> CInt
    ) -> (status: CInt, result: [UInt8]) {
        var status: CInt = Z_OK
        let result = [UInt8](unsafeUninitializedCapacity: capacity) { output, count in
            var length = uLong(capacity)
            let start: UnsafeMutablePointer<UInt8>? = output.baseAddress
            status = bytes.withUnsafeBufferPointer { call(start, &length, $0.baseAddress, uLong($0.count)) }
            count = status == Z_OK ? Int(length) : 0
        }
        return (status, result)
    }
}
