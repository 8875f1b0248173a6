import DqliteClient
import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// A client can learn more about an outcome than the node that has worded the error.
@Suite(.exclusive) struct OutcomeMessageTests {
    private func error(_ failure: EngineError, _ outcome: DqliteError.Outcome) -> DqliteError {
        DqliteError(
            .leadershipLost, outcome: outcome, reason: failure.message,
            server: .init(extendedResultCode: failure.code, message: failure.message))
    }

    @Test func messageAgreesWithTheOutcome() {
        let losses: [OverlayLoss] = [.leadershipLost, .noSpace("the disk is full"), .failed("cannot sync")]
        for failure in losses.map({ $0.error(outcome: .unknown) }) + [EngineError.leadershipLost] {
            let resolved: DqliteError = self.error(failure, .unknown).with(outcome: .notCommitted)
            let doubted: DqliteError = resolved.with(outcome: .unknown)
            for (error, words) in [(resolved, "nothing was committed"), (doubted, "may or may not be committed")] {
                let texts: [String] = [error.description, error.message ?? "", error.server?.message ?? ""]
                #expect(texts.allSatisfy { $0.contains(words) }, "\(texts)")
            }
        }
    }
}
