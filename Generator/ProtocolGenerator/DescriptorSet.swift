import DqliteWire
import Foundation
import SwiftProtobuf

/// The schema as protoc describes it with `--include_imports --include_source_info`.
typealias DescriptorSet = Google_Protobuf_FileDescriptorSet
typealias FileDescriptor = Google_Protobuf_FileDescriptorProto
typealias MessageDescriptor = Google_Protobuf_DescriptorProto
typealias FieldDescriptor = Google_Protobuf_FieldDescriptorProto
typealias EnumerationDescriptor = Google_Protobuf_EnumDescriptorProto
typealias SourceLocation = Google_Protobuf_SourceCodeInfo.Location

extension FileDescriptor {
    /// Returns the positions and comments of the file's elements, by their paths in the descriptor.
    func locations() -> [[Int]: SourceLocation] {
        // Statements that can be repeated, such as `extend` and `reserved`, share one path. Keep the first location.
        Dictionary(self.sourceCodeInfo.location.map { ($0.path.map { Int($0) }, $0) }) { first, _ in first }
    }
}

extension SourceLocation {
    /// The comment above the element. Its file may have the line ends of Windows.
    var comment: String {
        String(decoding: self.leadingComments.utf8.filter { $0 != UInt8(ascii: "\r") }, as: UTF8.self)
    }
}

/// The options of options.proto that an element has. To swift-protobuf, they are unknown fields.
struct CustomOptions {
    /// The encoded options that are messages, by their number.
    private(set) var messages: [Int: [UInt8]] = [:]
    /// The options that are booleans, by their number.
    private(set) var flags: [Int: Bool] = [:]

    init(_ fields: UnknownStorage) {
        // swift-protobuf has checked the encoding.
        try? fields.data.withUnsafeBytes { bytes in
            var reader = ProtobufReader(bytes, message: "Options")
            while let key = try reader.nextKey() {
                switch key & 7 {
                case 0: self.flags[Int(key >> 3)] = try reader.varint() != 0
                case 2: self.messages[Int(key >> 3), default: []] += try reader.bytes()
                default: try reader.skip(key)
                }
            }
        }
    }
}

extension UInt32 {
    /// Returns the key of a varint field.
    static func varint(_ number: UInt32) -> UInt32 { number << 3 }
    /// Returns the key of a length-delimited field.
    static func lengthDelimited(_ number: UInt32) -> UInt32 { number << 3 | 2 }
}

extension ProtobufReader {
    /// Reads an `int32`.
    mutating func integer() throws(WireError) -> Int { Int(Int32(truncatingIfNeeded: try self.varint())) }
}
