/// The type of a parameter or a property in generated code, and the expressions that convert it to its stored form.
struct ValueType: Hashable {
    /// The type without a question mark.
    var name: String
    var isOptional: Bool
    var form: StoredForm?

    init(_ type: SwiftType, isOptional: Bool) {
        self.name = type.name
        self.isOptional = isOptional && !type.includesNull
        self.form = type.form == .standard ? nil : type.form
    }

    /// Whether the stored value is a number of cents.
    var isCents: Bool { self.form == .cents || self.form == nil && self.name == SwiftType.money.name }

    var spelled: String { self.name + self.suffix }
    private var suffix: String { self.isOptional ? "?" : "" }

    /// The names that the type consists of, such as `String` and `Date` for `[String: Date]`.
    var identifiers: [String] { self.name.unicodeScalars.split { !$0.properties.isXIDContinue }.map { String($0) } }

    /// The type to decode, or `nil` if it is the type itself.
    var wrapper: String? { self.form?.wrapper(of: self.name).map { $0 + self.suffix } }

    /// Returns an expression that binds a value in its stored form.
    func wrapping(_ value: String) -> String {
        guard let wrapper = self.form?.wrapper(of: self.name) else { return value }
        return self.isOptional ? "\(value).map(\(wrapper).init(_:))" : "\(wrapper)(\(value))"
    }

    /// Returns an expression with the value of a decoded ``wrapper``.
    func unwrapping(_ value: String) -> String { value + self.suffix + ".value" }
}
