import Dqlite

/// One run of a program, with its ledgers.
final class ProgramRun: Sendable {
    /// A program hangs if none of its calls ends while its process sees so many seconds pass.
    private static let patience = 150

    /// The number that all its rows have.
    let id: Int
    let ledgerOfTenant = Shared(Ledger())
    /// The number of calls, and that of the errors for each cause.
    let counts = Shared<[String: Int]>([:])
    private let ledger = Shared(Ledger())
    private let program: Program
    private let instance: Instance
    private let witness: Instance
    private let receive: @Sendable (Finding) -> Void
    private let isTransferring = Shared(false)

    init(
        _ program: Program, id: Int, on instance: Instance, witness: Instance,
        receive: @escaping @Sendable (Finding) -> Void
    ) {
        (self.program, self.id, self.instance, self.witness, self.receive) = (program, id, instance, witness, receive)
    }

    var hasTransferred: Bool { self.isTransferring.value }

    /// Returns `false` if the run has had its transfer. A closure that repeated it would never succeed.
    func beginTransfer() -> Bool { !self.isTransferring.update { exchange(&$0, with: true) } }

    func count(_ event: String) { self.counts.update { $0[event, default: 0] += 1 } }

    func report(_ event: String, causes: Set<Cause> = []) {
        self.receive(Finding("\(self.program.name) on \(self.instance.name): \(event)", causes: causes))
    }

    private var root: Context {
        Context(run: self, instance: self.instance, witness: self.witness, ledger: self.ledger)
    }

    /// Runs the program beside a tidy writer. Two plain writes follow, which show a transaction that has stayed open.
    func perform() async {
        let (insert, own) = (Step.insert(.statement), Step.on(.database, self.program.steps.map(Step.ignore)))
        let tidy = Step.on(.witness, [.timeout(.seconds(30), .closure(.write, [insert]))])
        let plain = [Step.ignore(insert), .on(.witness, [insert])]
        await withTaskGroup(of: Void.self) { group in
            group.addTask {
                try? await self.root.perform([.ignore(.children([own, tidy]))] + plain)
                if self.ledgerOfTenant.value.hasWrites { try? await self.root.perform(.on(.tenant, plain)) }
            }
            group.addTask { await self.awaitHang() }
            await group.next()
            group.cancelAll()
        }
    }

    private func awaitHang() async {
        var (last, seconds) = (self.counts.value, 0)
        while seconds < Self.patience {
            guard (try? await Task.sleep(for: .seconds(1))) != nil else { return }
            seconds = exchange(&last, with: self.counts.value) == last ? seconds + 1 : 0
        }
        self.report("the program hangs")
    }

    /// Compares the ledgers with the rows that the witness reads.
    func audit() async {
        for ledger in [self.ledger, self.ledgerOfTenant] where ledger.value.hasWrites {
            let counts = try? await self.root.ofWitness.call("reading the marks") {
                let main = self.witness.client
                let client = ledger === self.ledger ? main : try await main.database(named: Schema.tenant)
                return try await client.query(Schema.counts(run: self.id)).decode((Int, Int).self).collect()
            }
            guard let counts else { continue }
            for text in ledger.value.contradictions(with: Dictionary(uniqueKeysWithValues: counts)) {
                self.report(text)
            }
        }
    }
}
