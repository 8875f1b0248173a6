/// The work that a server does only while its node leads. A planned change of the leader waits until this work has
/// stopped, so that it does not run on two instances at once (rule 56).
package final class LeaderWork: Sendable {
    package struct State: Equatable, Sendable {
        /// The term in which the node serves clients, or `nil` if it does not.
        package fileprivate(set) var term: UInt64?
        /// The number of transfers and shutdowns for which the work has to stop.
        package fileprivate(set) var handovers = 0
        /// The last term whose leadership was transferred. A transfer can end before ``term`` changes.
        fileprivate var transferredTerm: UInt64?
    }

    private let state = Watchers(State())
    /// The number of runs that have not stopped. It is not part of ``state``, because every run watches that, and there
    /// can be a run for each database. Each change of this number would wake them all.
    private let runs = Watchers(0)

    /// A new stream of the current state and later ones. It ends when the node stops.
    package var changes: AsyncStream<State> { self.state.watch() }

    /// The term in which the node serves clients, or `nil` if it does not.
    package var term: UInt64? { self.state.current.term }

    func serve(in term: UInt64?) { self.state.change { $0.term = term } }

    func finish() {
        self.state.finish()
        self.runs.finish()
    }

    /// Returns `true` if a run may begin in this term. In that case, call ``endRun()`` when it has stopped or has used
    /// up its time for stopping.
    package func beginRun(in term: UInt64) -> Bool {
        var mayBegin = false
        self.state.change { state in
            mayBegin = state.term == term && state.handovers == 0 && state.transferredTerm != term
            if mayBegin { self.runs.change { $0 += 1 } }
        }
        return mayBegin
    }

    package func endRun() { self.runs.change { $0 -= 1 } }

    /// Asks all runs to stop, and waits until they have or the task is canceled. No further run begins.
    package func stop() async {
        self.state.change { $0.handovers += 1 }
        for await count in self.runs.watch() where count == 0 { return }
    }

    /// Stops the work for a transfer of the leadership. The work begins again if `transfer` fails.
    func pausing<Failure>(for transfer: () async -> Result<Void, Failure>) async -> Result<Void, Failure> {
        await self.stop()
        let term = self.term
        let result = await transfer()
        self.state.change { state in
            state.handovers -= 1
            if case .success = result { state.transferredTerm = term }
        }
        return result
    }
}
