/// A function of the application or of an extension, as `queries.conf` declares it: `fold(TEXT) TEXT`.
struct DeclaredFunction {
    let name: String
    let isAggregate: Bool
    /// The storage classes of each argument. They include NULL if the function receives it, instead of returning NULL.
    let arguments: [StorageClasses]
    let result: StorageClasses

    private static let types: [String: StorageClasses] = [
        "INTEGER": .integer, "REAL": .real, "TEXT": .text, "BLOB": .blob, "ANY": StorageClasses.any.notNull,
    ]

    /// Parses the words after `function:` or `aggregate:`.
    init(_ words: ArraySlice<SourceFile.Word>, isAggregate: Bool) throws(Mistake) {
        let offset = words[words.startIndex].offset
        let text = words.map(\.text).joined(separator: " ")
        func bare(_ text: Substring) -> String { text.split(separator: " ").joined(separator: " ") }
        func classes(_ text: Substring) throws(Mistake) -> StorageClasses {
            let (word, isOptional) = (bare(text), bare(text).hasSuffix("?"))
            guard let classes = Self.types[word.dropLast(isOptional ? 1 : 0).uppercased()] else {
                throw Mistake(
                    offset, "expected INTEGER, REAL, TEXT, BLOB, or ANY, with ? for NULL, instead of \"\(word)\"")
            }
            return isOptional ? classes | .null : classes
        }
        guard let open = text.firstIndex(of: "("), let close = text[open...].firstIndex(of: ")"),
            case let name = bare(text[..<open]), !name.isEmpty, !name.contains(" ")
        else { throw Mistake(offset, "expected NAME(TYPE, …) TYPE, such as fold(TEXT) TEXT") }
        let list = text[open..<close].dropFirst()
        var arguments: [StorageClasses] = []
        for item in bare(list).isEmpty ? [] : list.split(separator: ",", omittingEmptySubsequences: false) {
            arguments.append(try classes(item))
        }
        self.name = name.lowercased()
        self.isAggregate = isAggregate
        self.arguments = arguments
        self.result = try classes(text[close...].dropFirst())
    }

    /// The types of the arguments and of the result, as `queries.conf` spells them.
    var typeNames: [String] {
        (self.arguments + [self.result]).map { classes in
            (Self.types.first { $0.value == classes.notNull }?.key ?? "ANY") + (classes.canBeNull ? "?" : "")
        }
    }

    /// Returns the mistake in passing values of these classes, or `nil` if some of them fit.
    func mistake(passing classes: StorageClasses, at index: Int) -> String? {
        let expected = self.arguments[index].notNull
        // A function that expects a REAL also accepts an INTEGER.
        guard !classes.notNull.isEmpty, !classes.intersects(expected == .real ? .number : expected) else { return nil }
        func names(_ classes: StorageClasses) -> String {
            Self.types.filter { $0.value.isSubset(of: classes) }.keys.sorted().joined(separator: " or ")
        }
        return "argument \(index + 1) of \(self.name) must be \(names(expected)), but is \(names(classes))"
    }
}

extension Interpreter {
    /// Records the arguments of a call, and returns its possible results.
    ///
    /// - Parameter first: The register with the first argument.
    func run(_ function: DeclaredFunction, first: Int, _ position: Int, _ state: MachineState) -> Value {
        var result = function.result
        var passed = self.passedArguments[position] ?? function.arguments.map { _ in .none }
        for (index, expected) in function.arguments.enumerated() {
            let classes = self.read(first + index, state).classes
            passed[index] = passed[index] | classes
            if !expected.canBeNull { result = result.nullable(with: classes) }
            guard expected.notNull != StorageClasses.any.notNull else { continue }
            self.use(state, first + index, at: position, Use(strength: .expression, classes: expected.notNull))
        }
        self.passedArguments[position] = passed
        return Value(classes: result, origin: .unknown)
    }

    /// Returns the declaration of a function, or `nil` if it has none.
    func declaration(of call: FunctionCall) -> DeclaredFunction? {
        self.schema.functions.first { $0.name == call.name && $0.arguments.count == call.argumentCount }
    }

    /// Returns the first call that passes an argument of a wrong type. Call this after ``run()``.
    ///
    /// - Parameter includingSchema: Whether the calls of indexes, constraints, and generated columns count.
    func wrongCall(includingSchema: Bool) -> (name: String, message: String)? {
        for (position, passed) in self.passedArguments.sorted(by: { $0.key < $1.key })
        where includingSchema || self.program[position].opcode != .pureFunc {
            guard let function = self.calls[position].flatMap({ self.declaration(of: $0) }) else { continue }
            for (index, classes) in passed.enumerated() {
                if let message = function.mistake(passing: classes, at: index) { return (function.name, message) }
            }
        }
        return nil
    }
}
