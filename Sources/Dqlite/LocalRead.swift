import DqliteClient
import DqliteEngine
import DqliteNode
import DqliteProtocol
import NIOCore

/// A query that the engine runs on the calling thread.
struct LocalRead: ImmediateRead {
    let query: DqliteQuery
    let sizeLimit: Int

    func withSQL<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        var sql = self.query.sql
        return sql.withUTF8 { body(UnsafeRawBufferPointer($0)) }
    }

    func bindParameters(_ bind: (ValueView) -> Void) {
        let types = self.query.bindings.types
        for (index, value) in self.query.bindings.values.enumerated() {
            switch value {
            case .null: bind(.null)
            case .integer(let value): bind(.integer(value))
            case .real(let value): bind(.real(value))
            case .text(var text):
                let isDate = types.contains { $0.index == index && $0.type.isMarkedAsDate }
                text.withUTF8 {
                    bind(isDate ? .iso8601(UnsafeRawBufferPointer($0)) : .text(UnsafeRawBufferPointer($0)))
                }
            case .blob(let bytes): bytes.withUnsafeReadableBytes { bind(.blob($0)) }
            }
        }
    }

    func columns(named names: [String]) -> AnyObject { DqliteColumns(names: names) }

    func copy(_ rows: UnsafeRawBufferPointer, columns: AnyObject) -> AnyObject {
        // The engine passes an object that `columns(named:)` has returned.
        RowMemory(columns: unsafeDowncast(columns, to: DqliteColumns.self), rows: rows).object
    }
}

extension ReadFreshness {
    var demand: FreshnessDemand { FreshnessDemand(maximumLag: self.maximumLag, minimumIndex: self.minimumIndex) }
}

extension LocalSink: DirectSession {
    func openSnapshot() -> Bool { self.session.openSnapshot() }

    func readSnapshot(_ query: DqliteQuery) -> RowMemory? {
        self.session.readSnapshot(LocalRead(query: query, sizeLimit: self.partLimit)).map { RowMemory(object: $0) }
    }
}
