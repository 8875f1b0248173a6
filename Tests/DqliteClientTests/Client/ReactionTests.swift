import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteClient

/// Records what each caller does after each error.
@Suite(.exclusive) struct ReactionTests {
    /// Returns a letter for each caller: `-` fails, `r` retries, `L` finds the leader, `s` waits for space, and `?`
    /// resolves.
    private func row(_ error: DqliteError) -> String {
        let callers: [DqliteError.Caller] = [
            .call, .callOfWork, .exactlyOnceWrite, .transaction, .changeOfMembers, .readOnMember, .liveQuery, .program,
            .work,
        ]
        let letters: [DqliteError.Reaction: String] = [
            .fail: "-", .retry: "r", .findLeader: "L", .waitForSpace: "s", .resolve: "?",
        ]
        return callers.map { letters[error.reaction(of: $0)] ?? "" }.joined()
    }

    private func server(_ code: UInt64, _ message: String = "") -> DqliteError.ServerInfo {
        .init(extendedResultCode: code, message: message)
    }

    @Test func eachCodeHasItsReactions() {
        let table: [String: [DqliteError.Code]] = [
            "LLLLLLLLL": [.notLeader, .leadershipLost, .connectFailed, .connectionClosed, .protocolViolation],
            "rrr--rrrr": [.tooManyRequests],
            "------rrr": [.deadlineExceeded, .noLeader],
            "--------r": [.clientIsShutDown],
            "---------": [
                .cancelled, .sqlite, .decoding, .invalidQuery, .invalidConfiguration, .rowTooLarge, .transactionEnded,
                .transactionInProgress, .resultNotRead, .rowsAlreadyRead, .noRow, .severalRows, .invalidMigration,
                .schemaMismatch,
            ],
        ]
        for (expected, codes) in table {
            for code in codes {
                #expect(self.row(DqliteError(code)) == expected, "\(code)")
                let isFinal = [.cancelled, .deadlineExceeded, .rowTooLarge].contains(code)
                let lost = DqliteError(code, outcome: .unknown)
                #expect((lost.reaction(of: .exactlyOnceWrite) == .resolve) == !isFinal, "\(code)")
                #expect(!lost.canBeRetried && !lost.with(outcome: .committed).canBeRetried)
            }
        }
    }

    @Test func eachResultCodeHasItsReactions() {
        let table: [UInt64: String] = [
            FailureCode.abort: "LLLLLLLLL", FailureCode.busy: "rrrrrrrrr", FailureCode.abortRollback: "rrrr-rrrr",
            FailureCode.interrupted: "-----rr-r", FailureCode.cannotOpen: "-----rr--", FailureCode.full: "-s------s",
        ]
        for code in UInt64(0)...11_000 {
            let other = code & 0xff == FailureCode.busy ? "rrrr-rrrr" : "---------"
            let error = DqliteError(.sqlite, server: self.server(code))
            #expect(self.row(error) == table[code] ?? other, "\(code)")
            let isResolved = error.with(outcome: .committed).reaction(of: .exactlyOnceWrite) == .resolve
            #expect(isResolved == (code == FailureCode.interrupted), "\(code)")
        }
    }

    @Test func endedTransactionIsAsTemporaryAsItsCause() {
        #expect(self.row(DqliteError(.transactionEnded, underlyingError: DqliteError(.notLeader))) == "---r-rrrr")
        #expect(self.row(DqliteError(.transactionEnded, underlyingError: DqliteError(.noLeader))) == "---------")
    }

    @Test func messageCountsOnlyIfTheResponseHasNoReason() {
        let table: [(UInt64, String, FailureReason)] = [
            (23, "not authorized: no right", .notPermitted), (23, "the node requires TLS; give", .notEncrypted),
            (1, "foreign key mismatch - t", .foreignKeyMismatch), (23, "not authorized", .other),
            (1811, "not authorized: by a trigger", .other), (1811, "interrupted: the node is a trigger", .other),
        ]
        for (code, message, reason) in table {
            var failure = FailureResponse(code: code, message: message)
            let error = DqliteError(.sqlite, server: .init(failure.withMissingFields))
            #expect(error.server?.reason == reason, "\(message)")
            #expect(DqliteError(.connectFailed, underlyingError: error).isDenied == (reason == .notPermitted))
            failure.reason = .tooLong
            #expect(failure.withMissingFields.reason == .tooLong)
        }
    }
}
