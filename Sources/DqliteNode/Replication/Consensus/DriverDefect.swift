#if PlantedDefects
    /// A defect that the simulator plants in a ``RaftDriver``, and in the ``Snapshots`` of its node.
    package enum DriverDefect: String, Sendable {
        case durableWhenAccepted, checkpointBeyondDurable, releasesTooMuch, leaseBeforeApplied, leaseJudgedAtTick
        case overlayOutlivesTerm, overlayBeforeOwnEntry, snapshotWithoutIntent
        case joinsSentRequest, followerIgnoresIndex, leaderIgnoresIndex
    }
#endif
