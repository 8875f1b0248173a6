import DqliteRaft
import Logging

extension Membership {
    /// Reports damage. If another node can take over, this node hands over and later replaces all its data.
    func found(_ damage: Damage) {
        var isKnown = false
        self.state.change { state in
            isKnown = state.damage?.problem == damage.problem
            state.damage = state.damage ?? damage
            if damage.isDifference { state.damage?.isDifference = true }
        }
        if !isKnown { self.logger.log(damage) }
        self.driver.append(.damaged)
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
