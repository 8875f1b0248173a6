import Dispatch
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests that checkpoint records are written correctly while the engine closes.
@Suite(.exclusive) struct CheckpointGateTests {
    @Test("closing waits for a record in progress and prevents later ones")
    func closeWaits() throws {
        let gate = CheckpointGate()
        let (begun, mayEnd, closed) = (
            DispatchSemaphore(value: 0), DispatchSemaphore(value: 0), DispatchSemaphore(value: 0)
        )
        DispatchQueue.global().async {
            try? gate.pass {
                begun.signal()
                mayEnd.wait()
            }
        }
        begun.wait()
        DispatchQueue.global().async {
            gate.close()
            closed.signal()
        }
        #expect(closed.wait(timeout: .now() + .milliseconds(20)) == .timedOut)
        mayEnd.signal()
        #expect(closed.wait(timeout: .now() + .seconds(30)) == .success)
        #expect(throws: ReplicationFailure.failed("the engine is closed")) {
            try gate.pass { Issue.record("a record was written after the close") }
        }
    }

    @Test("a failed write of a record throws the reason and does not block closing")
    func failedRecord() {
        let gate = CheckpointGate()
        #expect(throws: ReplicationFailure.noSpace("full")) {
            try gate.pass { () throws(ReplicationFailure) in throw .noSpace("full") }
        }
        gate.close()
    }
}
