internal import CDqliteSQLite
internal import DqliteProtocol

/// The contents of a session, as far as responses have needed them. Finding them out runs SQL, so they are kept here.
struct KnownContents {
    /// The contents at ``version``, or `nil` if the settings could not be read.
    fileprivate var contents: SessionContents? = SessionContents()
    fileprivate var version: UInt64 = 0
    /// Whether the current request has changed either, so that its response has the contents.
    fileprivate var isNew = false
    fileprivate var temporary = TemporaryState()
    /// The part of the session's version that is known to come from statements which change no setting.
    fileprivate var otherChanges: UInt64 = 0
    /// The rest of the version when the settings were read.
    fileprivate var settingChanges: UInt64 = 0
}

/// Tells a client what its session holds, and lets a new session continue with the same settings and the same values of
/// `changes()`, `total_changes()`, and `last_insert_rowid()` (rule 74).
extension StatementRunner {
    /// The largest count that a session can continue from. Later changes cannot overflow it.
    private static let largestCount: Int64 = 1 << 62

    private var reportsState: Bool { self.running.context.wantsSessionState && !self.isStateless }

    private var stateVersion: UInt64 { self.stateChanges + (self.overlay?.connection.authorizer.stateChanges ?? 0) }

    /// The state for a response, or `nil` if the client has not asked. Requests without a session have none.
    var sessionState: SessionState? {
        guard self.reportsState else { return nil }
        let counts = self.overlay?.connection.counts ?? self.counts
        var state = SessionState(
            version: self.stateVersion, lastInsertRowID: self.result.lastInsertRowID, changes: counts.latest,
            totalChanges: counts.total)
        if self.known.isNew, self.known.version == state.version { state.contents = self.known.contents }
        return state
    }

    /// Whether the request has changed the state that its client has asked for.
    var hasNewSessionState: Bool { self.sessionState != self.running.earlierState }

    func beginSessionState() {
        self.known.isNew = false
        self.running.earlierState = self.sessionState
    }

    /// Call this before a statement runs that changes TEMP objects or reads `data_version`. The authorizer does not see
    /// the runs of a compiled statement, and a failed run can leave changes.
    func noteState(before statement: Statement, on connection: Connection) {
        let traits = statement.traits
        self.stateChanges += 1
        self.known.otherChanges += 1
        if traits.contains(.changesTemporary) {
            self.known.temporary.willChange(on: connection, mayDrop: traits.contains(.isDefinition))
        }
        // A client can continue the results of the PRAGMA in a new session, but cannot find them among other results.
        if traits.contains(.readsDataVersion), !traits.contains(.isPragma) || self.running.context.isBatch {
            self.overlay?.connection.authorizer.hasLeftUnlistedState = true
        }
    }

    /// Finds out what the session holds, if that may have changed. Call this after the statements of a request, and on
    /// their thread.
    func updateContents() {
        guard self.reportsState else { return }
        let version = self.stateVersion
        guard version != self.known.version || !self.known.temporary.isSettled else { return }
        let connection = self.overlay?.connection
        connection?.isBrief = false
        connection?.progress.begin(isBrief: false)
        if self.stateLoss != nil {
            self.known.temporary.giveUp(sessionVersion: version)
        } else if let connection {
            self.known.temporary.update(on: connection, sessionVersion: version)
        } else {
            self.known.temporary = TemporaryState()
        }
        var settings = self.known.contents?.settings
        let settingChanges = version &- self.known.otherChanges
        if exchange(&self.known.settingChanges, with: settingChanges) != settingChanges || settings == nil {
            settings = self.stateLoss == nil ? try? self.changedSettings() : nil
        }
        let temporary = self.known.temporary
        let contents = settings.map {
            SessionContents(
                settings: $0, temporaryVersion: temporary.version, isChangingTemporary: !temporary.isSettled)
        }
        if version != self.known.version || contents != self.known.contents { self.known.isNew = true }
        self.known.version = version
        self.known.contents = contents
    }

    /// Returns the settings that differ from their defaults.
    private func changedSettings() throws(EngineError) -> [SessionSetting] {
        var settings: [SessionSetting] = []
        if self.writeTimeout != self.configuration.writeTimeout {
            let timeout = Int64(self.writeTimeout / .milliseconds(1))
            settings.append(SessionSetting(name: "busy_timeout", value: timeout, isHint: true))
        }
        guard let writer = self.overlay else { return settings }
        let authorizer = writer.connection.authorizer
        guard authorizer.hasAllowedState || authorizer.hasAllowedQueryOnly else { return settings }
        for setting in self.changeableSettings {
            let value = try setting.value(on: writer)
            if value == setting.defaultValue { continue }
            settings.append(SessionSetting(name: setting.name, value: value, isHint: setting.isHint))
        }
        return settings.sorted { $0.name < $1.name }
    }

    private var changeableSettings: [ConnectionSetting] {
        ConnectionSetting.all.filter { self.mode != .readOnly || $0.name != "query_only" }
    }

    /// Runs a ResumeSessionRequest.
    func resume(from state: SessionState, at thread: SliceThread) throws(EngineError) -> SliceEnd {
        guard !self.isStateless else {
            throw EngineError(
                code: FailureCode.notAuthorized,
                message: "ResumeSession needs a session, because requests without one leave no state behind")
        }
        guard [state.changes, state.totalChanges].allSatisfy((0...Self.largestCount).contains) else {
            throw EngineError(
                code: FailureCode.range,
                message: "changes and total_changes must be from 0 to \(Self.largestCount), but are "
                    + "\(state.changes) and \(state.totalChanges)")
        }
        if self.overlay != nil || state.contents != nil,
            let place = Placement(of: self.running, in: self).place(from: thread)
        {
            return .moves(place)
        }
        if let settings = state.contents?.settings { try self.resume(with: try self.values(of: settings)) }
        let counts = Connection.ChangeCounts(latest: state.changes, total: state.totalChanges)
        if let writer = self.overlay {
            writer.connection.counts = counts
            sqlite3_set_last_insert_rowid(writer.connection.handle, state.lastInsertRowID)
        }
        self.lastInsertRowID = state.lastInsertRowID
        self.counts = counts
        return .finished(.empty)
    }

    /// Returns the values by their names, or throws if the session could not have reported them.
    private func values(of settings: [SessionSetting]) throws(EngineError) -> [String: Int64] {
        guard !self.isInTransaction else {
            throw EngineError(
                code: FailureCode.misuse,
                message: "ResumeSession cannot restore settings in a transaction; end it first")
        }
        var ranges = ["busy_timeout": 0...Int64(Int32.max)]
        for setting in self.changeableSettings { ranges[setting.name] = setting.range }
        var values: [String: Int64] = [:]
        for setting in settings {
            guard let range = ranges[setting.name] else {
                throw EngineError(
                    code: FailureCode.notAuthorized,
                    quoting: "this session cannot have the setting \"\(setting.name.prefix(64))\"; set up a new one")
            }
            guard range.contains(setting.value) else {
                throw EngineError(
                    code: FailureCode.range,
                    message: "\(setting.name) must be from \(range.lowerBound) to \(range.upperBound), "
                        + "but is \(setting.value)")
            }
            // Like its PRAGMA, a hint has no effect if this node cannot follow it.
            let decision = PragmaPolicy.decide(
                setting.name, argument: "\(setting.value)", maximumCacheSize: self.configuration.maximumCacheSize)
            if case .fixed = decision { continue }
            values[setting.name] = setting.value
        }
        return values
    }

    /// Gives the session these settings, and the defaults of all others. The client knows them, so the version stays.
    private func resume(with values: [String: Int64]) throws(EngineError) {
        self.writeTimeout = values["busy_timeout"].map { .milliseconds($0) } ?? self.configuration.writeTimeout
        do throws(EngineError) {
            let names = Set(values.keys).union(try self.changedSettings().map(\.name))
            for setting in ConnectionSetting.all where names.contains(setting.name) {
                let connection = try self.use(.overlay)
                guard let writer = self.overlay else { preconditionFailure("the session has no connection") }
                writer.hasOwnState = true
                connection.authorizer.noteRestoredSetting(setting.name)
                try self.perform(on: connection) { () throws(EngineError) in
                    try setting.set(values[setting.name] ?? setting.defaultValue, on: writer)
                }
            }
            let settings = try self.changedSettings()
            self.known.contents?.settings = settings
        } catch {
            // The client does not know which of them the session has got.
            self.stateChanges += 1
            throw error
        }
    }
}
