import NIOCore

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A UUID is stored as TEXT in lowercase, for example `f81d4fae-7dec-11d0-a765-00a0c91e6bf6`, as RFC 9562 recommends.
///
/// > Note: `UUID.uuidString` is in uppercase, and SQLite's comparisons are case-sensitive. Pass the `UUID` itself as
/// the parameter.
extension UUID: DqliteDecodable, DqliteEncodable {
    /// Encodes the UUID as TEXT in lowercase.
    public func encode(into bindings: inout DqliteBindings) {
        let text = withUnsafeBytes(of: self.uuid) { bytes in
            String(unsafeUninitializedCapacity: 36) { buffer in
                var position = 0
                for index in 0..<16 {
                    if Self.hasHyphen(before: index) {
                        buffer[position] = UInt8(ascii: "-")
                        position += 1
                    }
                    buffer[position] = Self.digit(bytes[index] >> 4)
                    buffer[position + 1] = Self.digit(bytes[index] & 0xf)
                    position += 2
                }
                return position
            }
        }
        bindings.append(.text(text))
        bindings.noteLast(as: .uuid(self))
    }

    /// Decodes TEXT with 36 characters, in lowercase or uppercase, or a BLOB with 16 bytes.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> UUID {
        if case .blob(let range) = cell.content {
            guard range.count == 16 else { throw cell.mismatch(.outOfRange, as: UUID.self) }
            return cell.memory.withBytes(in: range) { UUID(uuid: $0.loadUnaligned(as: uuid_t.self)) }
        }
        guard case .text(let range) = cell.content else { throw cell.mismatch(as: UUID.self) }
        guard let uuid = cell.memory.withBytes(in: range, { Self.parse($0) }) else {
            throw cell.mismatch(.outOfRange, as: UUID.self)
        }
        return uuid
    }

    private static func parse(_ text: UnsafeRawBufferPointer) -> UUID? {
        guard text.count == 36 else { return nil }
        var uuid: uuid_t = (0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
        let isValid = withUnsafeMutableBytes(of: &uuid) { bytes in
            var position = 0
            for index in 0..<16 {
                if Self.hasHyphen(before: index) {
                    guard text[position] == UInt8(ascii: "-") else { return false }
                    position += 1
                }
                guard let high = Self.value(of: text[position]), let low = Self.value(of: text[position + 1]) else {
                    return false
                }
                bytes[index] = high << 4 | low
                position += 2
            }
            return true
        }
        return isValid ? UUID(uuid: uuid) : nil
    }

    private static func hasHyphen(before index: Int) -> Bool { index == 4 || index == 6 || index == 8 || index == 10 }

    private static func digit(_ value: UInt8) -> UInt8 {
        value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10
    }

    private static func value(of digit: UInt8) -> UInt8? {
        switch digit {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
        default: nil
        }
    }
}
