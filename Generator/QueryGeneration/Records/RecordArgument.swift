/// The struct of a table as an argument, as in `-- param: flag FlagRecord`, where `flag` is no parameter of the SQL.
///
/// Each parameter that has the name of a property takes its value from there. An array of the struct replaces the
/// tuples of `-- values: many`.
struct RecordArgument: Sendable {
    let label: String
    let type: String
    let isArray: Bool

    /// Returns the name of the struct that an annotation could mean.
    static func structName(in annotation: Query.TypeAnnotation) -> String? {
        guard annotation.type.form == nil, annotation.type.isOptional == nil else { return nil }
        let name = annotation.type.name
        return name.hasPrefix("[") && name.hasSuffix("]") ? String(name.dropFirst().dropLast()) : name
    }

    /// Finds the argument of a statement, and marks the parameters that it provides.
    static func apply(to function: inout QueryFunction, of query: Query, _ tables: inout TableRows) throws(Mistake) {
        let names = function.parameters.map(\.name)
        let annotations = query.parameterTypes.filter { annotation in
            self.structName(in: annotation).map(query.tableStructs.contains) == true
                && !names.contains(annotation.name) && !names.contains(SwiftName.variable(annotation.name) ?? "")
        }
        guard let annotation = annotations.first, let type = self.structName(in: annotation) else { return }
        func mistake(_ message: String) -> Mistake { Mistake(annotation.offset, message) }
        if annotations.count > 1 {
            throw Mistake(
                annotations[1].offset, "a statement can take only one struct; pass the other values one by one")
        }
        guard SwiftName.isName(annotation.name), annotation.name != "self" else {
            throw mistake("\(annotation.name) cannot be the name of an argument in Swift")
        }
        let argument = RecordArgument(label: annotation.name, type: type, isArray: type != annotation.type.name)
        if argument.isArray, query.manyValuesOffset == nil {
            throw mistake("an array of \(type) needs \"-- values: many\"")
        }
        let properties = try tables.properties(of: type, at: annotation.offset)
        for (index, parameter) in function.parameters.enumerated()
        where parameter.kind == (argument.isArray ? .row : .value) {
            guard let property = properties.first(where: { $0.name == parameter.name })?.type else {
                guard argument.isArray else { continue }
                let hint = Suggestion.hint(for: parameter.name, in: properties.map(\.name))
                throw mistake("\(type) has no property \(parameter.name) for this value of each row\(hint)")
            }
            // A parameter without a type, such as an argument of `json_set`, takes any.
            if parameter.type.name == SwiftType.value.name, !parameter.isAnnotated {
                function.parameters[index].type = property
            } else if parameter.type.name != property.name {
                throw mistake(
                    "the parameter \(parameter.name) has the type \(parameter.type.name), but that property of \(type) "
                        + "has \(property.name); rename the parameter, or annotate its type")
            }
            function.parameters[index].type.isOptional =
                property.isOptional || !argument.isArray && parameter.type.isOptional
            function.parameters[index].isFromRecord = true
            function.parameters[index].isAnnotated = true
        }
        guard function.parameters.contains(where: \.isFromRecord) else {
            let remedy =
                query.manyValuesOffset == nil ? "name them so, as in :\(properties[0].name)" : "write [\(type)]"
            throw mistake("no single parameter has the name of a property of \(type); \(remedy)")
        }
        function.record = argument
    }
}
