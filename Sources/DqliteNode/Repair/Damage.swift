import DqliteRaft
import Logging

/// A problem with the files of a node.
struct Damage: Equatable, Sendable {
    /// The first problem, which names its file.
    var problem: String
    /// Whether a database differs from the other copies although its file is intact. It may then be the right one.
    var isDifference = false

    var headline: String { self.isDifference ? "A database differs from most other copies" : "A file is damaged" }
}

extension Member {
    /// Adds damage to the state of the member, and tells the operator unless it is known.
    func record(_ damage: Damage) {
        var isKnown = false
        self.state.change { state in
            isKnown = state.damage?.problem == damage.problem
            state.damage = state.damage ?? damage
            if damage.isDifference { state.damage?.isDifference = true }
        }
        if !isKnown { self.logger.log(damage) }
    }
}

extension Logger {
    /// Reports damage for which only one database is replaced.
    func log(_ damage: Damage, in database: DatabaseKey) {
        self.error(
            "\(damage.headline); this node fetches the database from another member",
            metadata: ["dqlite.database": "\(database)", "error": "\(damage.problem)"])
    }

    /// Reports damage for which the whole node is replaced.
    func log(_ damage: Damage) {
        self.error(
            """
            \(damage.headline); this node gets a fresh copy when a healthy node leads; if there is none, delete \
            nothing, and see docs/recovery.md
            """, metadata: ["error": "\(damage.problem)"])
    }
}
