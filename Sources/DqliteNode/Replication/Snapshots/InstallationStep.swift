/// The steps of receiving and installing a snapshot, in order.
package enum InstallationStep: Hashable, Sendable {
    /// Creates a database file.
    case beginFile(String)
    /// Writes a chunk of the file.
    case writeFile(String)
    /// Syncs the file.
    case endFile(String)
    /// Writes and syncs the record of the snapshot.
    case writeRecord
    /// Syncs the directories of the files and the record.
    case syncReceived
    /// Renames the snapshot's directory, which commits the snapshot.
    case commit
    /// Syncs the renamed directory's parent.
    case syncCommit

    /// Saves the snapshot's term.
    case saveTerm
    case changeLog(InstallationPlan.LogChange)
    /// Renames the directory of the old databases.
    case moveOldFiles
    /// Moves the new databases to the node's database directory.
    case moveNewFiles
    /// Syncs the parent directories of the old and the new databases.
    case syncMoves
    /// Renames the directory of the record, which ends the installation.
    case retireRecord
    /// Syncs the renamed directory's parent.
    case syncRetirement
    /// Removes the old databases and the record.
    case cleanUp
}

/// Called before each step. Tests throw an error to simulate a crash.
package typealias InstallationStepHook = @Sendable (InstallationStep) throws(SnapshotError) -> Void
