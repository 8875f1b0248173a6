/// Steps that run in order. An error ends only its own step.
package struct Program: Sendable, CustomStringConvertible {
    let name: String
    let steps: [Step]

    package init(_ name: String, _ steps: [Step]) { (self.name, self.steps) = (name, steps) }

    /// Creates a random program. A third of them have no cancellation, timeout, or transfer.
    package init(seed: UInt64, mayTransfer: Bool = false) {
        var generator = ProgramGenerator(seed: seed, mayTransfer: mayTransfer)
        self.init("program \(seed)", generator.program())
    }

    package var description: String {
        "\(self.steps)".replacing(/UntidyPrograms\.Step(\.[A-Z]\w+)?|, \w+: false/, with: "")
    }

    /// Returns a program that makes every kind of call once, and gives no cause for any error.
    static func tour(of instance: Instance) -> Program {
        let all = Step.RowUse.loop([], leaves: false)
        let (select, insert) = (Step.select(rows: 2, all), Step.insert(.statement))
        let rival = Step.on(.witness, [insert])
        // The rival can write only if the closure has no lock. A remote client takes it if it knows no follower.
        let optimistic = Step.optimistic(instance.database == nil ? [select] : [select, rival])
        return Program(
            "every kind of call",
            [
                insert, select, .insert(.returning(all)), .insert(.batch), .insert(.script), optimistic,
                .closure(.write, [.insert(.prepared), .closure(.write, [.insert(.list)])]),
                .closure(.read, [.checkSnapshot, rival, .checkSnapshot]),
                .closure(.transaction, [insert]), .closure(.repeatableRead, [select]),
                .closure(.repeatableWrite, [insert]),
                .optimistic([select], repeatable: false),
                .liveQuery(computesParameter: false), .liveQuery(computesParameter: true),
                .on(.tenant, [insert]), .whileLeading([insert]),
            ])
    }

    /// More `read` closures than a client has sessions, each of which needs another session.
    package static var burst: Program {
        let write = Step.timeout(.seconds(100), .closure(.write, [.insert(.statement)]))
        let read = Step.closure(.read, [.checkSnapshot, .on(.database, [write])])
        return Program("a burst", [.timeout(.seconds(100), .children(Array(repeating: read, count: 300)))])
    }

    /// Two `write` closures, of which one waits for the lock for almost four seconds.
    package static var longWait: Program {
        // Only one closure is slow, because the node refuses a BEGIN that has waited for five seconds.
        let slow = Step.closure(.write, [.insert(.statement), .work(.seconds(4))])
        let patient = Step.timeout(.seconds(100), .closure(.write, [.insert(.statement)]))
        return Program("a long wait", [.children([slow, .on(.database, [.work(.milliseconds(200)), patient])])])
    }
}
