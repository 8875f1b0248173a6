import Logging
import Synchronization

/// A problem with the files of a node.
struct Damage: Sendable {
    /// The first problem, which names its file.
    var problem: String
    /// Whether a database differs from the other copies although its file is intact. It may then be the right one.
    var isDifference = false
}

/// Collects the damage that a running member finds, and tells the operator.
final class DamageReport: Sendable {
    private let first = Mutex<Damage?>(nil)
    private let logger: Logger

    init(logger: Logger) { self.logger = logger }

    /// The damage so far, or `nil` if there is none.
    var damage: Damage? { self.first.withLock { $0 } }

    func add(_ damage: Damage) {
        let isKnown = self.first.withLock { first in
            let isKnown = first?.problem == damage.problem
            first = first ?? damage
            if damage.isDifference { first?.isDifference = true }
            return isKnown
        }
        if !isKnown { self.logger.log(damage) }
    }

    /// Logs the damage again, if there is any.
    func remind() { if let damage = self.damage { self.logger.log(damage) } }
}

extension Logger {
    func log(_ damage: Damage) {
        let start = damage.isDifference ? "A database differs from most other copies" : "A file is damaged"
        self.error(
            """
            \(start); this node gets a fresh copy when a healthy node leads; if there is none, delete nothing, and see \
            docs/damage.md
            """, metadata: ["error": "\(damage.problem)"])
    }
}
