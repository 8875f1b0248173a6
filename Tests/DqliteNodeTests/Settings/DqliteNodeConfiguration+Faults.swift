@testable import DqliteNode

extension DqliteNodeConfiguration {
    /// Throws the error with which a node refuses these values.
    func validate() throws(DqliteNodeError) { if !self.faults.isEmpty { throw DqliteNodeError(self.faults) } }
}
