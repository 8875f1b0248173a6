package import Logging

/// Keeps the text of users, such as the name of a database, from forging a part of the log.
private struct EscapingLogHandler: LogHandler {
    var base: any LogHandler

    var logLevel: Logger.Level {
        get { self.base.logLevel }
        set { self.base.logLevel = newValue }
    }

    var metadataProvider: Logger.MetadataProvider? {
        get { self.base.metadataProvider }
        set { self.base.metadataProvider = newValue }
    }

    var metadata: Logger.Metadata {
        get { self.base.metadata }
        set { self.base.metadata = newValue.mapValues(Self.escaped) }
    }

    subscript(metadataKey key: String) -> Logger.MetadataValue? {
        get { self.base[metadataKey: key] }
        set { self.base[metadataKey: key] = newValue.map(Self.escaped) }
    }

    func log(event: LogEvent) {
        var event = event
        event.message = "\(LogText.escaped(event.message.description))"
        event.metadata = event.metadata?.mapValues(Self.escaped)
        self.base.log(event: event)
    }

    private static func escaped(_ value: Logger.MetadataValue) -> Logger.MetadataValue {
        switch value {
        case .array(let values): .array(values.map(Self.escaped))
        case .dictionary(let values): .dictionary(values.mapValues(Self.escaped))
        case .stringConvertible(let text) where text is LogText: value
        default: LogText.isAmbiguous(value.description) ? .stringConvertible(LogText(value.description)) : value
        }
    }
}

extension Logger {
    /// The same logger, which writes each value that could be misread as a ``LogText``.
    package var escaping: Logger {
        var logger = self
        if !(logger.handler is EscapingLogHandler) { logger.handler = EscapingLogHandler(base: logger.handler) }
        return logger
    }
}
