#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The system's zlib. It is loaded at run time, so that programs build and run without it.
struct Zlib: Sendable {
    private typealias Compress =
        @convention(c) @Sendable (
            UnsafeMutablePointer<UInt8>?, UnsafeMutablePointer<CUnsignedLong>, UnsafePointer<UInt8>?, CUnsignedLong,
            CInt
        ) -> CInt
    private typealias Uncompress =
        @convention(c) @Sendable (
            UnsafeMutablePointer<UInt8>?, UnsafeMutablePointer<CUnsignedLong>, UnsafePointer<UInt8>?, CUnsignedLong
        ) -> CInt

    /// The advice for an operator whose system lacks the library.
    static let advice = "install zlib, which is the package zlib1g on Debian and Ubuntu"

    /// `Z_OK` and `Z_MEM_ERROR`.
    private static let success: CInt = 0
    private static let outOfMemory: CInt = -4

    /// `Z_BEST_SPEED`, because rounds must keep up with the writes.
    private var level: CInt = 1
    private let compress: Compress
    private let uncompress: Uncompress

    /// Returns `nil` if the system has no library with one of these names.
    init?(names: [String]) {
        guard let handle = names.lazy.compactMap({ (name: String) in dlopen(name, RTLD_NOW) }).first,
            let compress = dlsym(handle, "compress2"), let uncompress = dlsym(handle, "uncompress")
        else { return nil }
        self.compress = unsafeBitCast(compress, to: Compress.self)
        self.uncompress = unsafeBitCast(uncompress, to: Uncompress.self)
    }

    /// The same library for data that is rarely written. It needs half as much time again, and saves another tenth.
    var thorough: Zlib {
        var zlib: Zlib = self
        zlib.level = 4
        return zlib
    }

    /// Returns `nil` unless the result is shorter.
    func compressed(_ bytes: ArraySlice<UInt8>) -> [UInt8]? {
        let (status, result) = Self.transform(bytes, capacity: bytes.count) {
            self.compress($0, $1, $2, $3, self.level)
        }
        return status == Self.success && result.count < bytes.count ? result : nil
    }

    /// Returns `nil` unless the result has exactly this size. It never allocates more.
    func decompressed(_ bytes: ArraySlice<UInt8>, size: Int) throws -> [UInt8]? {
        let (status, result) = Self.transform(bytes, capacity: size) { self.uncompress($0, $1, $2, $3) }
        guard status != Self.outOfMemory else { throw DqliteNodeError(.backup, "zlib has run out of memory") }
        return status == Self.success && result.count == size ? result : nil
    }

    private static func transform(
        _ bytes: ArraySlice<UInt8>, capacity: Int,
        _ call: (
            UnsafeMutablePointer<UInt8>?, UnsafeMutablePointer<CUnsignedLong>, UnsafePointer<UInt8>?, CUnsignedLong
        ) -> CInt
    ) -> (status: CInt, result: [UInt8]) {
        var status: CInt = Self.success
        let result = [UInt8](unsafeUninitializedCapacity: capacity) { output, count in
            var length = CUnsignedLong(capacity)
            let start: UnsafeMutablePointer<UInt8>? = output.baseAddress
            status = bytes.withUnsafeBufferPointer { call(start, &length, $0.baseAddress, CUnsignedLong($0.count)) }
            count = status == Self.success ? Int(length) : 0
        }
        return (status, result)
    }
}
