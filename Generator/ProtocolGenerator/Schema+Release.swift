extension Schema {
    /// Decides what the Swift API contains, so that it stays compatible with each release.
    ///
    /// A field is *added* if its message was released without it, because an initializer cannot grow. So is every new
    /// member of a oneof, because a public enum cannot grow. A new definition in a file that clients do not use is
    /// *internal*. The lock keeps both decisions, so that recording a release changes no code.
    ///
    /// - Parameter released: The content of the lock.
    func applying(_ released: Schema) -> Schema {
        var schema = self
        let clientPaths = self.clientPaths
        for (index, file) in self.files.enumerated() {
            let isInternal = !clientPaths.contains(file.path)
            schema.files[index].messages = file.messages.map { $0.applying(released.message($0.name), isInternal) }
            schema.files[index].enumerations = file.enumerations.map {
                $0.applying(released.enumeration($0.name), isInternal)
            }
        }
        return schema
    }
}

extension Message {
    fileprivate func applying(_ released: Message?, _ isInternal: Bool) -> Message {
        var message = self
        message.isInternal = released?.isInternal ?? isInternal
        for (index, field) in self.fields.enumerated() {
            let old = released?.fields.first { $0.number == field.number }
            message.fields[index].isAdded = old?.isAdded ?? (released != nil || field.oneof != nil)
            message.fields[index].isInternal = old?.isInternal ?? (isInternal && !message.isInternal)
        }
        return message
    }
}

extension Enumeration {
    fileprivate func applying(_ released: Enumeration?, _ isInternal: Bool) -> Enumeration {
        var enumeration = self
        enumeration.isInternal = released?.isInternal ?? isInternal
        for (index, value) in self.cases.enumerated() {
            let old = released?.cases.first { $0.number == value.number }
            enumeration.cases[index].isInternal = old?.isInternal ?? (isInternal && !enumeration.isInternal)
        }
        return enumeration
    }
}
