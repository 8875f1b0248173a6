import DqliteWire
import SwiftProtobuf

/// Turns options into text with the help of their own descriptors, so that ``Compatibility`` also compares those that
/// are added later.
struct OptionReader {
    /// ``Compatibility`` has rules that allow some changes of these. No other option may change.
    private static let withOwnRules: Set<String> = [
        "native_message.request", "native_message.response", "native_message.raft", "native_message.command",
        "native_message.revision", "native_message.revision_by_request", "native_message.padded",
        "native_message.slack", "native_message.legacy", "native_message.answers", "native_message.protobuf_only",
        "native.form", "native.since", "native.trailing", "native.padding", "native.count", "native.constant", "text",
        "unit",
    ]

    /// The fields of each message, including its extensions, by its full name.
    private var fields: [String: [FieldDescriptor]] = [:]
    private var enumerations: [String: EnumerationDescriptor] = [:]

    init(_ set: DescriptorSet = DescriptorSet()) {
        for file in set.file {
            for message in file.messageType {
                self.fields[".\(file.package).\(message.name)", default: []] += message.field
            }
            for enumeration in file.enumType {
                self.enumerations[".\(file.package).\(enumeration.name)"] = enumeration
            }
            for field in file.extension { self.fields[field.extendee, default: []].append(field) }
        }
    }

    /// Returns the values of the options that must not change, by name.
    func fixedOptions<Options: SwiftProtobuf.Message>(in options: Options) -> [String: String] {
        var values: [String: String] = [:]
        // The options were decoded before, so neither step can fail.
        let bytes: [UInt8]? = try? options.serializedBytes(partial: true)
        bytes?.withUnsafeBytes { bytes in
            var reader = ProtobufReader(bytes, message: "Options")
            try? self.read(&reader, of: "." + Options.protoMessageName, prefix: "", into: &values)
        }
        return values.filter { !Self.withOwnRules.contains($0.key) }
    }

    private func read(
        _ reader: inout ProtobufReader, of type: String, prefix: String, into values: inout [String: String]
    ) throws(WireError) {
        while let key = try reader.nextKey() {
            let field = self.fields[type]?.first { $0.number == key >> 3 } ?? .with { $0.name = "\(key >> 3)" }
            let value: String
            switch key & 7 {
            case 2 where self.fields[field.typeName] != nil:
                var nested = try reader.nested("Options")
                try self.read(&nested, of: field.typeName, prefix: prefix + field.name + ".", into: &values)
                continue
            case 2: value = String(decoding: try reader.bytes(), as: UTF8.self).debugDescription
            case 1: value = "\(try reader.fixed64())"
            case 5: value = "\(try reader.fixed32())"
            default:
                let number = try reader.varint()
                let name = self.enumerations[field.typeName]?.value.first { $0.number == number }?.name
                value = name ?? (field.type == .bool ? "\(number != 0)" : "\(number)")
            }
            values[prefix + field.name] = (values[prefix + field.name].map { $0 + " " } ?? "") + value
        }
    }
}
