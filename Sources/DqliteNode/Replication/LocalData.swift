import DqliteLog

/// This node's copy of the cluster's data.
struct LocalData: Sendable {
    let directory: DataDirectory
    let log: Log
    let engines: EngineSlot
}
