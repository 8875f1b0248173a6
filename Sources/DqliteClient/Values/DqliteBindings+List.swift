extension DqliteBindings {
    /// Appends the values of a list as a single parameter, for `IN (SELECT +value FROM json_each(?))`.
    ///
    /// The SQL does not depend on the number of values, so the node can reuse the compiled statement. The list can be
    /// empty. The parameter is a JSON array, so the statement fails if the list contains a BLOB, or text with a NUL
    /// character, and some versions of SQLite round its REAL values. ``DqliteQuery/append(list:)`` has none of these
    /// restrictions.
    public mutating func append(list: some Sequence<some DqliteEncodable>) {
        var elements = DqliteBindings()
        for element in list { elements.append(element) }
        self.appendArray(of: elements)
    }

    /// Appends the values of other bindings as a JSON array.
    mutating func appendArray(of elements: DqliteBindings) {
        var elements = elements
        var json = "["
        for value in elements.values {
            if json.utf8.count > 1 { json += "," }
            switch value {
            case .null: json += "null"
            case .integer(let value): json += "\(value)"
            // JSON has no infinity, but SQLite reads a number that is too large as infinity.
            case .real(let value):
                json += value.isNaN ? "null" : value.isFinite ? "\(value)" : value < 0 ? "-9e999" : "9e999"
            case .text(let value):
                if value.utf8.contains(0) { elements.note("a list cannot contain text with a NUL character") }
                json.appendQuoted(value)
            case .blob: elements.note("a list cannot contain BLOBs")
            }
        }
        if let reason = elements.reason {
            self.appendInvalid(reason, withData: elements.problem)
        } else {
            self.append(.text(json + "]"))
            if !elements.types.isEmpty { self.noteLast(as: .list(elements.types.map(\.type))) }
        }
    }
}

extension String {
    /// Appends a JSON string.
    fileprivate mutating func appendQuoted(_ text: String) {
        self += "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"", "\\": self += "\\\(scalar)"
            case "\0"..<" ":
                let digits = String(scalar.value, radix: 16)
                self += "\\u" + String(repeating: "0", count: 4 - digits.utf8.count) + digits
            default: self.unicodeScalars.append(scalar)
            }
        }
        self += "\""
    }
}
