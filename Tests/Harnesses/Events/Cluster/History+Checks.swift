/// Checks whether the responses that clients received are consistent. Does not use the state of the nodes.
extension History {
    /// Returns the first violation, or `nil` if there is none.
    func violation() -> String? { self.registerViolation() ?? self.listViolation() }

    private func listViolation() -> String? {
        var observations: [ListCheck.Observation] = []
        for operation in self.operations {
            var observation = ListCheck.Observation(
                steps: operation.transaction.steps, start: operation.invoked.microseconds)
            switch operation.outcome {
            case .notCommitted: observation.isUncommitted = true
            case .unknown where operation.transaction.isReadOnly: continue
            case .unknown: break
            case .committed(let results, _):
                observation.results = results
                observation.end = operation.completed?.microseconds
            }
            observations.append(observation)
        }
        return ListCheck(observations).violation()
    }

    private func registerViolation() -> String? {
        var checks: [Int: RegisterCheck] = [:]
        for operation in self.operations {
            let start = operation.invoked.microseconds
            // Ignore values that the same transaction overwrote, because no other transaction can see them. Also ignore
            // reads of the transaction's own writes.
            var own: [Int: UInt64] = [:]
            var reads: [(register: Int, value: UInt64)] = []
            switch operation.outcome {
            case .notCommitted: continue
            case .unknown:
                for case .write(let register, let value) in operation.transaction.steps { own[register] = value }
            case .committed(let results, _):
                for (step, result) in zip(operation.transaction.steps, ListCheck.aligned(results)) {
                    switch (step, result) {
                    case (.write(let register, let value), _): own[register] = value
                    case (.readRegister(let register), .register(let value)):
                        if let mine = own[register] {
                            if mine != value { return "a transaction wrote \(mine) and then read \(value)" }
                        } else {
                            reads.append((register, value))
                        }
                    default: break
                    }
                }
            }
            for (register, value) in own {
                checks[register, default: RegisterCheck()].write(
                    value, start: start, end: operation.completed?.microseconds)
            }
            for (register, value) in reads {
                checks[register, default: RegisterCheck()].read(
                    value, start: start, end: operation.completed?.microseconds ?? .max)
            }
        }
        for (register, check) in checks.sorted(by: { $0.key < $1.key }) {
            if let problem = check.violation() { return "register \(register): \(problem)" }
        }
        return nil
    }
}
