/// An operation on the accounts of a bank.
package enum BankAction: Codable, Hashable, Sendable {
    /// Transfers an amount and adds the transfer's unique number to the ledger.
    case transfer(number: Int, from: Int, to: Int, amount: Int)
    /// Reads the balances of all accounts. They are `nil` if the read failed.
    case read([Int: Int]?)
    /// Reads the balances and the whole ledger in one transaction.
    case audit([Int: Int], ledger: [Int])
}

/// Checks that the total of all accounts never changes, and that the ledger contains every acknowledged transfer.
package struct BankChecker {
    /// The initial balance of each account.
    package let initial: [Int: Int]

    package init(initial: [Int: Int]) { self.initial = initial }

    package func check(_ history: [Operation<BankAction>]) -> [Violation] {
        var violations: [Violation] = []
        var transfers: [Int: Operation<BankAction>] = [:]
        for operation in history {
            if case .transfer(let number, _, _, _) = operation.action { transfers[number] = operation }
        }
        for operation in history where operation.outcome == .acknowledged {
            switch operation.action {
            case .transfer, .read(nil): break
            case .read(let balances?): violations += self.check(balances, operation)
            case .audit(let balances, let ledger):
                violations += self.check(balances, operation)
                violations += self.check(ledger, balances, operation, transfers)
            }
        }
        return violations
    }

    private func check(_ balances: [Int: Int], _ operation: Operation<BankAction>) -> [Violation] {
        var violations: [Violation] = []
        let total = balances.values.reduce(0, +)
        let expected = self.initial.values.reduce(0, +)
        if total != expected || balances.count != self.initial.count {
            violations.append(
                Violation(
                    .total,
                    "the total is \(total) on \(balances.count) accounts, not \(expected) on \(self.initial.count): "
                        + "(\(operation))"
                ))
        }
        for (account, balance) in balances where balance < 0 {
            violations.append(
                Violation(.negative, "account \(account) has the negative balance \(balance): (\(operation))"))
        }
        return violations
    }

    private func check(
        _ ledger: [Int], _ balances: [Int: Int], _ audit: Operation<BankAction>,
        _ transfers: [Int: Operation<BankAction>]
    ) -> [Violation] {
        var violations: [Violation] = []
        var expected = self.initial
        var seen: Set<Int> = []
        for number in ledger {
            if !seen.insert(number).inserted {
                violations.append(Violation(.duplicate, "the ledger contains transfer \(number) twice"))
            }
            guard let operation = transfers[number], case .transfer(_, let from, let to, let amount) = operation.action
            else {
                violations.append(Violation(.phantom, "the ledger contains transfer \(number), which no client made"))
                continue
            }
            if operation.outcome == .failed {
                violations.append(Violation(.aborted, "the ledger contains a failed transfer: (\(operation))"))
            }
            expected[from, default: 0] -= amount
            expected[to, default: 0] += amount
        }
        for (number, operation) in transfers
        where operation.outcome == .acknowledged && operation.ended < audit.began && !seen.contains(number) {
            violations.append(Violation(.lost, "the ledger lacks an acknowledged transfer: (\(operation))"))
        }
        if balances != expected {
            violations.append(Violation(.total, "the balances are \(balances), but the ledger adds up to \(expected)"))
        }
        return violations
    }
}
