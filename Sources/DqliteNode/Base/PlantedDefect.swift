#if PlantedDefects
    import DqliteEngine
    import DqliteLog
    import DqliteRaft

    #if canImport(Glibc)
        import Glibc
    #elseif canImport(Musl)
        import Musl
    #else
        import Darwin
    #endif

    /// A defect that tests plant in a whole process, with the variable `DQLITE_PLANTED_DEFECT`.
    enum PlantedDefect: String {
        case skipsVerification, keepsPagesBeyondSize, omitsDeletedDatabases, reservesNoSpace
        case acknowledgesBeforeDurable, removesAnyVote, leadsWithoutApplying, suspicionEndsPromise
        case confirmsEarlyResponses, keepsProofAfterRestart, trustsSnapshotBeforeItOpens, takesAnyCommitAsProof
        case hidesLostSession, deniesStatementThatRan, provesOnlySomeErrors, reservesOnlyWhenApplied
        case ignoresFailedRead, usesAnyVersion, ignoresLastRead, keepsWaitingAfterChange, skipsRecordedQuery
        /// A node in repair forgets to which cluster its old files belong (rule 45).
        case formsDuringRepair
        /// The directory that a move has left behind keeps its vote (rule 83).
        case ignoresMoves
        /// A removed directory joins again with the ID that its copies have (rule 83).
        case keepsIDAfterRemoval
        /// These break rule 47.
        case needsNoWitness, supportsAnyLog, stopsWithoutPulses, ignoresShutdown
        /// These break rule 28.
        case joinsSentRequest, followerIgnoresIndex
        /// These break rule 66.
        case selectsByClock, expiresByClock, deletesLastState, deletesOnlyAfterWrites, storesOnlyAsLeader

        static let current = getenv("DQLITE_PLANTED_DEFECT").flatMap { name -> Self? in
            if LogDefect.current != nil { return nil }
            guard let defect = Self(rawValue: String(cString: name)) else { fatalError("the defect does not exist") }
            return defect
        }

        var ofEngine: EngineDefects {
            switch self {
            case .skipsVerification: .skipsVerification
            case .keepsPagesBeyondSize: .keepsPagesBeyondSize
            case .omitsDeletedDatabases: .omitsDeletedDatabases
            case .reservesNoSpace: .reservesNoSpace
            case .confirmsEarlyResponses: .confirmsEarlyResponses
            case .keepsProofAfterRestart: .keepsProofAfterRestart
            case .trustsSnapshotBeforeItOpens: .trustsSnapshotBeforeItOpens
            case .takesAnyCommitAsProof: .takesAnyCommitAsProof
            case .hidesLostSession: .hidesLostSession
            case .deniesStatementThatRan: .deniesStatementThatRan
            case .provesOnlySomeErrors: .provesOnlySomeErrors
            case .reservesOnlyWhenApplied: .reservesOnlyWhenApplied
            case .ignoresFailedRead: .ignoresFailedRead
            case .usesAnyVersion: .usesAnyVersion
            case .ignoresLastRead: .ignoresLastRead
            case .keepsWaitingAfterChange: .keepsWaitingAfterChange
            case .skipsRecordedQuery: .skipsRecordedQuery
            default: []
            }
        }

        var ofRaft: RaftDefects {
            switch self {
            case .acknowledgesBeforeDurable: .acknowledgesBeforeDurable
            case .removesAnyVote: .removesAnyVote
            case .leadsWithoutApplying: .leadsWithoutApplying
            case .suspicionEndsPromise: .suspicionEndsPromise
            case .needsNoWitness: .needsNoWitness
            case .supportsAnyLog: .supportsAnyLog
            case .stopsWithoutPulses: .stopsWithoutPulses
            case .ignoresShutdown: .ignoresShutdown
            default: []
            }
        }
    }
#endif
