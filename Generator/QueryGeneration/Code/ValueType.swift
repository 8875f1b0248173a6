/// The type of a parameter or a property in generated code, and the expressions that convert it to its stored form.
struct ValueType: Hashable {
    /// The type without a question mark.
    var name: String
    var isOptional: Bool
    var form: StoredForm?
    /// Whether this is a parameter with the explicit type `Date standard`, which may be text in a column for numbers.
    var isDateAsText = false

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

    /// The type to bind, or `nil` if it is the type itself.
    var parameterWrapper: String? {
        if let form = self.form { return form.wrapper(of: self.name) }
        if self.isDateAsText { return "DqliteStored<DqliteForm.DateAsText>" }
        let isDecimal = ["Decimal", "Foundation.Decimal"].contains(self.name)
        return isDecimal ? "DqliteStored<DqliteForm.DecimalAsText>" : nil
    }

    /// Returns an expression that binds a value in its stored form.
    func wrapping(_ value: String) -> String {
        guard let wrapper = self.parameterWrapper else { return value }
        return self.isOptional ? "\(value).map(\(wrapper).init(_:))" : "\(wrapper)(\(value))"
    }

    /// Returns an expression with the value of a decoded ``wrapper``.
    func unwrapping(_ value: String) -> String { value + self.suffix + ".value" }
}
