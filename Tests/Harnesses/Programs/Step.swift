/// A part of a program. It runs on the database, or on the transaction of the closure around it.
package indirect enum Step: Sendable {
    /// A way to add rows.
    package enum Insertion: Sendable {
        case statement, slowStatement, batch
        /// One statement that returns a wide row for each of its rows.
        case returning(RowUse)
        /// Two statements in one call.
        case script
        /// The same after BEGIN. It needs the database itself.
        case scriptWithBegin(commits: Bool)
        /// `insert(into:columns:rows:)`, which needs a transaction.
        case list
        /// It needs a transaction.
        case prepared
    }

    /// The treatment of a result.
    package enum RowUse: Sendable {
        case drop
        /// Runs steps at the first row, and then leaves the loop or reads the rest.
        case loop([Step], leaves: Bool)
    }

    package enum Closure: Sendable {
        case write, read, repeatableWrite, repeatableRead, transaction, deferredTransaction

        var onlyReads: Bool { self == .read || self == .repeatableRead }
        var isRepeatable: Bool { self == .repeatableWrite || self == .repeatableRead }
    }

    /// The target of calls that do not belong to the transaction around them.
    package enum Target: Sendable { case database, tenant, witness }

    /// Adds rows with a new mark. If `violates` is set, a late one of them violates a constraint.
    case insert(Insertion, rows: Int = 1, violates: Bool = false)
    /// Reads wide rows that never change.
    case select(rows: Int, RowUse, isPrepared: Bool = false)
    /// Checks that a transaction that only reads still has its first snapshot.
    case checkSnapshot
    /// Tries to leave a setting behind with which the next caller could not write.
    case forbidWrites
    /// Waits until a live query shows a write of the witness.
    case liveQuery(computesParameter: Bool)

    /// If `escapes` is set, the program uses the closure's parameter once more after its end.
    case closure(Closure, [Step], escapes: Bool = false)
    /// Runs steps on the snapshot, and then adds rows.
    case optimistic([Step], violates: Bool = false, repeatable: Bool = true)
    /// Runs steps in `whileLeading` if the instance leads, and otherwise directly.
    case whileLeading([Step])
    case on(Target, [Step])

    /// Throws an error of the program.
    case fail
    case ignore(Step)
    /// Replaces an error with one of the program's own type.
    case wrap(Step)
    case cancel(after: Duration, Step)
    /// Gives a timeout to calls, but not to the statements in their closures.
    case timeout(Duration, Step)
    /// Runs each step in a task of its own.
    case children([Step])
    /// Stands for work that does not use the database.
    case work(Duration)
    /// Transfers the leadership, once in a program.
    case transfer
}
