/// A rare situation that simulated runs count. A long series fails if it never reaches one of them.
enum Situation: String, CaseIterable, Sendable {
    // The run itself counts these.
    case ambush, lostUnsyncedData, powerFailureOfAll, checkedDisks, importedTenant, deletedTenant, vacuumedTenant,
        checkedBackup, restoredMoment
    case damageOnSeveralNodes, damageOnAllNodes, lostDatabase
    case endedSession, endedWriter, indexWithDefinitions, adoptedVersion, deferredReindex, overload
    case lastingFault, fullDisksOfAll, lossOfOtherDisks, unknownOutcome
    case smallDisks, lossOfLargeDisk, snapshotWithLostDatabase
    case ambiguousTime, lastWholeState, fullStorage, orderlyStop, refusedClone, emptyLocation, severalHistories
    case lostUnsyncedName, failedRead, failedWrite, failedSync, faultAfterMessage, examinedProcess
    case retiredDirectory, abandonedDirectory, foreignNode, restoredVoter, shutdownOfAll, damagedLogInOutage
    case forgottenSetting

    // Nodes log these.
    case tornLog, joined, left, replacedVoter, raisedVersion, installedSnapshot, failedSnapshot, slowedWrites
    case droppedFromLog, fullLog, failedCheckpoint, postponedEntry, stalledLeader, timedOutCommit
    case repairedDatabase, replacedData, returnedVote, failedStorage
    case noticedRemoval, slowStatement, keptGoodCopy, expiredMoments, unstoredChanges, waitForSpace
    case replayedWrite, movedWrite, waitForVoter

    /// A part of the message with which a node reports the situation.
    var message: String? {
        switch self {
        case .waitForVoter: "which may have newer data"
        case .replayedWrite: "A write was replayed"
        case .movedWrite: "A write has moved"
        case .expiredMoments: "Deleted old objects"
        case .unstoredChanges: "the last changes"
        case .keptGoodCopy: "keeps its good copy"
        case .noticedRemoval: "This node was removed"
        case .slowStatement: "A statement is slow"
        case .tornLog: "Removed an incomplete write"
        case .joined: "A member has joined"
        case .left: "A member has left"
        case .replacedVoter: "A standby replaces a voter"
        case .raisedVersion: "The cluster has a newer version"
        case .installedSnapshot: "Installed a snapshot"
        case .failedSnapshot: "Cannot send a snapshot"
        case .slowedWrites: "slowing down writes"
        case .droppedFromLog: "lagging members will need a snapshot"
        case .fullLog: "The log cannot grow"
        case .failedCheckpoint: "Cannot write a checkpoint"
        case .postponedEntry: "cannot apply a committed entry"
        case .stalledLeader: "the disk of this node makes no progress"
        case .timedOutCommit: "not committed in time"
        case .repairedDatabase: "Repaired a database"
        case .replacedData: "Moved this node's data aside"
        case .returnedVote: "has caught up and votes again"
        case .failedStorage: "Cannot store changes"
        case .waitForSpace: "This node waits for disk space"
        default: nil
        }
    }
}
