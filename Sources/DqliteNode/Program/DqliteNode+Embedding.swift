package import DqliteEngine
package import DqliteMembership
package import NIOCore
import Synchronization

/// The parts of a node that a database in the same process needs.
extension DqliteNode {
    /// Returns a caller in the same process, or `nil` if the node is not running.
    package func makeCaller(on eventLoop: any EventLoop) -> Caller? {
        self.clients.withLock { $0 }.map { Caller(node: $0, eventLoop: eventLoop) }
    }

    /// The address at which others reach the node, or `nil` if it is not running.
    package var runningAddress: DqliteAddress? { self.clients.withLock { $0 }.flatMap { DqliteAddress($0.address) } }

    /// Lets `/readyz` fail while a database lacks its migrations. Nothing else may wait for them, because they need
    /// this node's vote.
    package func setAwaitsMigrations(_ awaits: Bool, of database: ObjectIdentifier) {
        self.unmigrated.withLock { $0 = awaits ? $0.union([database]) : $0.subtracting([database]) }
    }

    package var newestIndex: NewestIndex { self.watchers.newest }

    /// The definitions of the node, or none if it has not started.
    package var definitions: Definitions { self.loadedDefinitions.current }
    package var functions: [DqliteFunction] { self.configuration.functions }

    /// The addresses of the members that this node knew before it set its files aside.
    package var formerAddresses: [DqliteAddress] { self.replacement.formerAddresses.compactMap(DqliteAddress.init) }
}
