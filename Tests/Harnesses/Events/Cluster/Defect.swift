import DqliteEngine
import DqliteRaft

/// A violation of a design rule, which the simulator can plant to confirm that the checks find it.
package enum Defect: String, CaseIterable, Sendable {
    // Raft: rules 26 to 28.
    case votesBeforeDurable, acknowledgesBeforeDurable, countsEarlierTerms, changesBeforeOwnCommit
    case usesCommittedConfiguration, leaseFromResponse, leaseJudgedAtTick, leaseAfterTimeoutNow, leaseBeforeApplied
    case votesAfterStart
    /// Requests of followers for a read index: rule 28.
    case countsStandby, countsTwoOfFive, answersBeforeOwnCommit
    /// A linearizable read on a follower waits for a request that was sent before the read began (rule 28).
    case joinsSentRequest
    /// A node numbers its requests in the same way after each start (rule 28).
    case contextsRepeat
    /// A node reads before it has applied the entries up to its read index (rule 28).
    case followerIgnoresIndex, leaderIgnoresIndex
    /// The round of a deferred BEGIN also proves the session's later transactions (rule 6).
    case proofOutlivesTransaction
    /// A follower whose connection to the leader is refused votes before its promise has ended (rule 64).
    case suspicionEndsPromise
    /// Restored directories: rule 47.
    case needsNoWitness, supportsAnyLog, stopsWithoutPulses, pulsesWithoutRound, ignoresShutdown, keepsShutdownPulse
    /// A voter whose log is damaged sends no answer, or one that hides its entries (rule 47).
    case silentWhenDamaged, answersWithEmptyLog
    /// A node that has lost its disks votes as if it still had them (rule 26).
    case keepsIdentity
    /// A node that restarts with a shorter election timeout forgets its earlier promises to leaders (rule 28).
    case forgetsPromises
    /// The nodes have no secret, so they accept recorded greetings (rule 38).
    case hasNoSecret
    /// The leader waits without a timeout for a snapshot's acknowledgment, which may get lost (rule 25).
    case trustsSnapshots
    /// The disk of the log reports syncs as successful without performing them (rule 20).
    case syncsNothing
    /// A write counts as durable as soon as the log has accepted it (rules 20 and 26).
    case durableWhenAccepted
    /// The term and the vote are not saved (rule 26).
    case forgetsVotes
    /// Batches of a doomed overlay are proposed in a later term (rule 4).
    case overlayOutlivesTerm
    /// A client receives a response before its transaction is replicated (rule 6).
    case respondsBeforeCommit
    /// The overlay opens before the leader has applied the first entry of its own term (rule 7).
    case overlayBeforeOwnEntry
    /// A checkpoint writes pages of entries that this node's own log may lose (rule 2).
    case checkpointBeyondDurable
    /// Pages are written before the intent is durable (rule 22).
    case pagesBeforeIntent
    /// A database can be read before it has applied all entries up to its newest checkpoint intent (rule 22).
    case opensBeforeIntent
    /// A checkpoint is recorded as done before the file is synced (rule 22).
    case doneBeforeSync
    /// The log removes entries that the database file still lacks (rule 23).
    case releasesTooMuch
    /// A snapshot counts as complete at its start index, although it may have newer pages (rule 25).
    case snapshotWithoutIntent
    /// A snapshot is installed without a durable record (rule 25).
    case snapshotWithoutRecord
    /// Statements that need the session's own connection run on another one if they change nothing (rule 11).
    case trustsReadOnly
    /// The engine trusts its files, without comparing checksums and digests (rule 44).
    case skipsVerification
    /// The pager keeps pages of an entry that lie beyond the end of a file which is newer and smaller (rule 25).
    case keepsPagesBeyondSize
    /// A snapshot leaves out databases that were deleted after its start (rule 25).
    case omitsDeletedDatabases
    /// A follower acknowledges an entry before it has reserved the growth of the file (rule 21).
    case reservesOnlyWhenApplied

    /// Defects that the model of the engine can have.
    package static let ofModels = Self.allCases.filter {
        ![
            .trustsReadOnly, .skipsVerification, .keepsPagesBeyondSize, .omitsDeletedDatabases,
            .reservesOnlyWhenApplied, .leaderIgnoresIndex, .proofOutlivesTransaction,
        ].contains($0)
    }

    /// Defects that the simulator also finds quickly if the nodes run the real engine.
    package static let ofDatabases: [Defect] = [
        .respondsBeforeCommit, .overlayBeforeOwnEntry, .opensBeforeIntent, .doneBeforeSync, .releasesTooMuch,
        .snapshotWithoutIntent, .snapshotWithoutRecord, .trustsReadOnly, .skipsVerification, .keepsPagesBeyondSize,
        .omitsDeletedDatabases, .reservesOnlyWhenApplied, .leaderIgnoresIndex, .proofOutlivesTransaction,
    ]
}

#if PlantedDefects
    extension Defect {
        /// The defect to plant in the engine.
        var ofEngine: EngineDefects {
            switch self {
            case .overlayOutlivesTerm: .ignoresTerm
            case .respondsBeforeCommit: .respondsBeforeCommit
            case .trustsReadOnly: .trustsReadOnly
            case .skipsVerification: .skipsVerification
            case .keepsPagesBeyondSize: .keepsPagesBeyondSize
            case .omitsDeletedDatabases: .omitsDeletedDatabases
            case .reservesOnlyWhenApplied: .reservesOnlyWhenApplied
            case .proofOutlivesTransaction: .proofOutlivesTransaction
            default: []
            }
        }

        /// The defect to plant in Raft.
        var ofRaft: RaftDefects {
            switch self {
            case .votesBeforeDurable: .votesBeforeDurable
            case .acknowledgesBeforeDurable: .acknowledgesBeforeDurable
            case .countsEarlierTerms: .countsEarlierTerms
            case .changesBeforeOwnCommit: .changesBeforeOwnCommit
            case .usesCommittedConfiguration: .usesCommittedConfiguration
            case .leaseFromResponse: .leaseFromResponse
            case .leaseAfterTimeoutNow: .leaseAfterTimeoutNow
            case .trustsSnapshots: .trustsSnapshots
            case .suspicionEndsPromise: .suspicionEndsPromise
            case .needsNoWitness: .needsNoWitness
            case .supportsAnyLog: .supportsAnyLog
            case .stopsWithoutPulses: .stopsWithoutPulses
            case .pulsesWithoutRound: .pulsesWithoutRound
            case .ignoresShutdown: .ignoresShutdown
            case .keepsShutdownPulse: .keepsShutdownPulse
            case .countsStandby: .countsStandby
            case .countsTwoOfFive: .countsTwoOfFive
            case .answersBeforeOwnCommit: .answersBeforeOwnCommit
            default: []
            }
        }
    }
#endif
