import NIOCore

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension Data: DqliteDecodable, DqliteEncodable {
    /// Encodes the bytes as a BLOB.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.blob(ByteBuffer(bytes: self))) }

    /// Decodes a BLOB.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Data {
        guard case .blob(let range) = cell.content else { throw cell.mismatch(as: Data.self) }
        return cell.memory.withBytes(in: range) { Data($0) }
    }
}
