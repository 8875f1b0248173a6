import DqliteFraming
import DqliteProtocol
import NIOCore
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct DqliteConnectionMachineTests {
    private func request(_ kind: RequestKind) -> DqliteConnectionMachine.Request {
        .init(
            frame: DqliteFrame(header: FrameHeader(bodyWords: 0, code: kind.code!), body: ByteBuffer()),
            arrival: .uptimeNanoseconds(0))
    }

    @Test func runsRequestsInOrder() {
        var machine = DqliteConnectionMachine(limit: 4)
        #expect(machine.received(self.request(.execSQL)) == false)
        #expect(machine.received(self.request(.querySQL)) == false)
        #expect(machine.startNext()?.kind == .execSQL)
        #expect(machine.startNext() == nil)
        #expect(machine.finished(isFailure: false)?.request.kind == .execSQL)
        #expect(machine.startNext()?.kind == .querySQL)
        #expect(machine.finished(isFailure: false)?.request.kind == .querySQL)
        #expect(machine.finished(isFailure: false) == nil)
        #expect(machine.startNext() == nil)
    }

    @Test func stopsReadingAtByteLimit() {
        var machine = DqliteConnectionMachine(limit: 16, byteLimit: 100)
        var large = self.request(.execSQL)
        large.frame.body = ByteBuffer(repeating: 0, count: 60)
        _ = machine.received(large)
        #expect(machine.startNext() != nil)
        // The running request does not count toward the limit.
        _ = machine.received(large)
        #expect(machine.wantsRequests)
        _ = machine.received(large)
        #expect(!machine.wantsRequests)
        _ = machine.finished(isFailure: false)
        _ = machine.startNext()
        #expect(machine.wantsRequests)
    }

    @Test func stopsReadingAtRequestLimit() {
        var machine = DqliteConnectionMachine(limit: 2)
        _ = machine.received(self.request(.execSQL))
        #expect(machine.startNext() != nil)
        _ = machine.received(self.request(.execSQL))
        #expect(machine.wantsRequests)
        _ = machine.received(self.request(.execSQL))
        #expect(!machine.wantsRequests)
        _ = machine.finished(isFailure: false)
        #expect(machine.startNext() != nil)
        #expect(machine.wantsRequests)
    }

    @Test func interruptAffectsOnlyRunningRequest() {
        var machine = DqliteConnectionMachine(limit: 4)
        #expect(machine.received(self.request(.interrupt)) == false)
        #expect(machine.startNext()?.kind == .interrupt)
        _ = machine.finished(isFailure: false)
        _ = machine.received(self.request(.querySQL))
        _ = machine.startNext()
        #expect(machine.received(self.request(.interrupt)) == true)
    }

    /// If a result is interrupted after its first part, the client skips all responses until Empty, so the node sends
    /// no Failure.
    @Test(arguments: [
        (isStreaming: true, isInterrupted: true, isFailure: true, sendsResponse: false),
        (isStreaming: true, isInterrupted: true, isFailure: false, sendsResponse: true),
        (isStreaming: true, isInterrupted: false, isFailure: true, sendsResponse: true),
        (isStreaming: false, isInterrupted: true, isFailure: true, sendsResponse: true),
    ])
    func interruptedResultSendsNoFailure(isStreaming: Bool, isInterrupted: Bool, isFailure: Bool, sendsResponse: Bool) {
        var machine = DqliteConnectionMachine(limit: 4)
        _ = machine.received(self.request(.querySQL))
        _ = machine.startNext()
        if isStreaming { machine.partProduced() }
        if isInterrupted { _ = machine.received(self.request(.interrupt)) }
        #expect(machine.finished(isFailure: isFailure)?.sendsResponse == sendsResponse)
        #expect((machine.startNext()?.kind == .interrupt) == isInterrupted)
    }

    @Test func waitsWhileOutputIsFull() {
        var machine = DqliteConnectionMachine(limit: 4)
        machine.outputIsFull = true
        #expect(!machine.wantsRequests)
        _ = machine.received(self.request(.leader))
        #expect(machine.startNext() == nil)
        machine.outputIsFull = false
        #expect(machine.startNext()?.kind == .leader)
    }

    @Test func drainFinishesRunningRequest() {
        var machine = DqliteConnectionMachine(limit: 4)
        _ = machine.received(self.request(.execSQL))
        _ = machine.startNext()
        _ = machine.received(self.request(.querySQL))
        machine.drain()
        #expect(!machine.isDrained)
        #expect(machine.received(self.request(.interrupt)) == false)
        #expect(machine.finished(isFailure: false)?.sendsResponse == true)
        #expect(machine.startNext() == nil)
        #expect(machine.isDrained)
    }
}
