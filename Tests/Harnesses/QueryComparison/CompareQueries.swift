import ArgumentParser
import QueryGeneration

/// Compares the types and the SQL of generated functions with the results of random statements.
@main
struct CompareQueries: ParsableCommand {
    @Option(help: "The seed of the first schema.")
    var seed: UInt64 = 1

    @Option(help: "The number of statements to run.")
    var statements = 10_000

    @Option(help: "The number of seconds to run, instead of a number of statements.")
    var seconds: Double?

    @Option(
        help: "The number of statements with optional filters, and of those with chosen orders, to add for each schema."
    )
    var filters = 10

    @Flag(help: "Print all columns that could have a more precise type, and all statements that need names.")
    var listImprecise = false

    @Flag(help: "Print each schema and each statement.")
    var verbose = false

    func run() throws {
        ErrorOutput.reportCrashes()
        var comparison = Comparison(isVerbose: self.verbose, filtersPerSchema: self.filters)
        var seed = self.seed
        let start = ContinuousClock.now
        while true {
            let isDone = self.seconds.map { ContinuousClock.now - start > .seconds($0) }
            if isDone ?? (comparison.statements >= self.statements) { break }
            let known = comparison.contradictions.count
            try comparison.run(seed: seed)
            for contradiction in comparison.contradictions[known...] { print(contradiction) }
            seed += 1
        }
        if self.listImprecise { for line in comparison.imprecise + comparison.unproven { print(line) } }
        func percent(_ part: Int, _ whole: Int) -> Double { Double(part * 1000 / max(1, whole)) / 10 }
        let optional = percent(comparison.optionalWithoutNeed, comparison.neverNull)
        let untyped = percent(comparison.untypedWithoutNeed, comparison.ofOneType)
        print("\(comparison.statements) statements (\(comparison.rejected) more were rejected)")
        print("\(comparison.functions) texts of functions were compared with their statements")
        print("\(comparison.sortings) statements were compared with another order")
        print("\(comparison.withoutIndexes) statements were compared with and without indexes")
        print("\(comparison.withFilters) functions with optional filters were compared with their statements")
        print("\(comparison.withOrders) functions with chosen orders were compared with their statements")
        print("\(comparison.contradictions.count) contradictions")
        print("\(optional)% of \(comparison.neverNull) columns without NULL are optional (limit: 10%)")
        print("\(untyped)% of \(comparison.ofOneType) columns of one type have no Swift type (limit: 5%)")
        let unproven = percent(comparison.unproven.count, comparison.statementsWithStar)
        print("\(unproven)% of \(comparison.statementsWithStar) statements with * need names instead (limit: 2%)")
        if !comparison.contradictions.isEmpty || optional > 10 || untyped > 5 || unproven > 2 { throw ExitCode.failure }
    }
}
