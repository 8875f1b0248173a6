// Reads one request from each line, and prints one answer. compare.py describes both, and writes `call` and `add`.

import DqliteClient
import Foundation
import Logging
import NIOCore

/// A value as text. This bypasses the client's conversions, which are under test.
protocol Word {
    init(word: String)
    var word: String { get }
}

extension Int: Word {
    init(word: String) { self.init(word.dropFirst())! }
    var word: String { "i\(self)" }
}

extension Bool: Word {
    init(word: String) { self = word == "i1" }
    var word: String { self ? "i1" : "i0" }
}

extension Double: Word {
    init(word: String) { self.init(word.dropFirst())! }
    var word: String { "r\(self)" }
}

extension [UInt8]: Word {
    init(word: String) { self = word.dropFirst().split(separator: ".").map { UInt8($0)! } }
    var word: String { "b" + self.map { String($0) }.joined(separator: ".") }
}

extension String: Word {
    init(word: String) { self.init(decoding: [UInt8](word: word), as: UTF8.self) }
    var word: String { "t" + Array(self.utf8).word.dropFirst() }
}

extension Date: Word {
    init(word: String) { self.init(timeIntervalSince1970: Double(word: word)) }
    var word: String { self.timeIntervalSince1970.word }
}

extension DqliteDay: Word {
    init(word: String) { self.init(String(word: word))! }
    var word: String { self.description.word }
}

extension UUID: Word {
    init(word: String) { self.init(uuidString: String(word: word))! }
    var word: String { self.uuidString.word }
}

extension Decimal: Word {
    init(word: String) { self.init(string: String(word: word))! }
    var word: String { self.description.word }
}

struct Number: RawRepresentable, DqliteCodable, Codable, Hashable { var rawValue: Int }

extension Number: Word {
    init(word: String) { self.init(rawValue: Int(word: word)) }
    var word: String { self.rawValue.word }
}

extension Optional: Word where Wrapped: Word {
    init(word: String) { self = word == "null" ? .none : .some(Wrapped(word: word)) }
    var word: String { self?.word ?? "null" }
}

extension DqliteValue: Word {
    init(word: String) {
        switch word.first {
        case "i": self = .integer(Int64(Int(word: word)))
        case "r": self = .real(Double(word: word))
        case "t": self = .text(String(word: word))
        case "b": self = .blob(ByteBuffer(bytes: [UInt8](word: word)))
        default: self = .null
        }
    }

    var word: String {
        switch self {
        case .null: "null"
        case .integer(let value): Int(value).word
        case .real(let value): value.word
        case .text(let value): value.word
        case .blob(let value): Array(value.readableBytesView).word
        }
    }
}

/// The name of a function, and then its arguments.
final class Input {
    let name: String
    private var words: ArraySlice<Substring>

    init(_ text: Substring) {
        self.words = text.split(separator: " ")[...]
        self.name = String(self.words.removeFirst())
    }

    func next<Value: Word>(_ type: Value.Type = Value.self) -> Value { Value(word: String(self.words.removeFirst())) }

    /// Reads whether to change a property, and then its value.
    func change<Value: Word>(_ property: inout Value) {
        if self.next(Bool.self) { property = self.next() }
    }

    func all<Element>(_ element: (Input) -> Element) -> [Element] {
        var elements: [Element] = []
        while !self.words.isEmpty { elements.append(element(self)) }
        return elements
    }
}

/// Describes a value, or the parts of a struct or an array.
func describe(_ value: Any) -> String {
    let mirror = Mirror(reflecting: value)
    if mirror.displayStyle == .optional { return mirror.children.first.map { describe($0.value) } ?? "null" }
    // At run time, each empty array can be cast to an array of bytes.
    if type(of: value) is any Word.Type, let value = value as? any Word { return value.word }
    return "(" + mirror.children.map { describe($0.value) }.joined(separator: " ") + ")"
}

func answer(_ request: String, _ database: DqliteClient) async throws -> String {
    let parts = request.split(separator: ";")
    let calls = parts.dropFirst()
    switch parts[0] {
    case "sql":
        var rows: [[DqliteValue]] = []
        for try await row in try await database.query(DqliteQuery(unsafeSQL: String(parts[1]))) {
            rows.append(try row.map { try $0.decode(DqliteValue.self) })
        }
        return describe(rows)
    case "batch":
        var batch = DqliteBatch()
        let statements = calls.map { add(Input($0), to: &batch) }
        let results = try await database.execute(batch)
        return describe(try statements.map { try results[$0] })
    case "write":
        return try await database.write { transaction in
            var results: [Any] = []
            for text in calls { results.append(try await call(Input(text), in: transaction)) }
            return describe(results)
        }
    default:
        return describe([try await call(Input(parts[1]), in: database)])
    }
}

@main struct Driver {
    static func main() async throws {
        let address = DqliteAddress(CommandLine.arguments[1])!
        let configuration = DqliteClientConfiguration(seeds: [address], database: "records")
        let logger = Logger(label: "driver", factory: { StreamLogHandler.standardError(label: $0) })
        try await DqliteClient.withClient(configuration: configuration, logger: logger) { database in
            _ = try await database.migrate(Migrations.all)
            while let request = readLine() {
                var line: String
                do {
                    line = try await answer(request, database)
                } catch let error as DqliteError {
                    let code = error.code == .sqlite ? "\(error.server?.extendedResultCode ?? 0)" : "\(error.code)"
                    line = "error \(code) # " + String(reflecting: error).replacing("\n", with: " ")
                }
                // If the program crashes, its last answer shows where.
                try FileHandle.standardOutput.write(contentsOf: Data((line + "\n").utf8))
            }
        }
    }
}
