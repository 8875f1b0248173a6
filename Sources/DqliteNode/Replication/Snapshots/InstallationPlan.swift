package import DqliteLog
package import DqliteRaft

/// The steps with which a snapshot replaces the log and the databases of a node.
///
/// If a crash interrupts them, the node makes a new plan after its restart, and performs all steps of that plan.
package struct InstallationPlan: Sendable {
    package enum Step: Hashable, Sendable {
        /// Save this term without a vote.
        case saveTerm(Term)
        case changeLog(LogChange)
        /// Replace the databases, unless an interrupted installation has already done so.
        case replaceFiles
        /// Remove the record of the snapshot, which ends the installation.
        case removeRecord
    }

    package enum LogChange: Hashable, Sendable {
        /// Remove all entries. The next entry follows this index.
        case reset(LogIndex, Term)
        case saveConfiguration(StoredConfiguration)
        case saveCheckpoint(of: String, CheckpointProgress)
    }

    /// Whether the log contains the snapshot's last entry or continues after it. In that case, the node does not need
    /// the snapshot, and must not lose entries that it has acknowledged.
    package let isOutdated: Bool
    package let steps: [Step]

    /// - Parameters:
    ///   - databases: For each database of the snapshot, the index of the newest entry whose pages its file may have.
    ///   - digests: The digests of the databases after these entries, as far as they are known.
    ///   - definitions: The encoded lists of the definitions on which their schemas then depend.
    ///   - log: The state of the node's log.
    ///   - term: The term of the log's entry at the snapshot's index, or `nil` if the log does not contain it.
    ///   - savedTerm: The newest term that the node has saved.
    package init(
        for snapshot: SnapshotMetadata, databases: [DatabaseKey: LogIndex], digests: [DatabaseKey: UInt64] = [:],
        definitions: [DatabaseKey: [UInt8]] = [:], log: Log.Status, term: Term?, savedTerm: Term
    ) {
        let index = snapshot.index
        let previous = log.firstIndex.previous
        // If an interrupted installation has reset the log, the log starts after the snapshot's last entry but is still
        // empty. Such a snapshot is not outdated.
        self.isOutdated =
            previous > index || (term == snapshot.term && (previous < index || log.lastIndex > index))
        guard !self.isOutdated else {
            self.steps = [.removeRecord]
            return
        }
        var steps: [Step] = []
        if savedTerm < snapshot.term { steps.append(.saveTerm(snapshot.term)) }
        if term != snapshot.term { steps.append(.changeLog(.reset(index, snapshot.term))) }
        steps.append(
            .changeLog(
                .saveConfiguration(
                    StoredConfiguration(
                        index: snapshot.configurationIndex, data: snapshot.configuration.encoded()))))
        for name in Set(log.checkpoints.keys).union(databases.keys).sorted() {
            // The log forgets databases that the snapshot does not contain.
            let digest = digests[name] ?? 0
            let progress = databases[name].map {
                CheckpointProgress(
                    intent: max($0, index), done: index, needsFile: digest != 0, digest: digest,
                    definitions: definitions[name] ?? [])
            }
            steps.append(.changeLog(.saveCheckpoint(of: name.name, progress ?? CheckpointProgress())))
        }
        self.steps = steps + [.replaceFiles, .removeRecord]
    }
}
