import DqliteRaft
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient
@testable import DqliteEngine
@testable import DqliteNode
@testable import DqliteTransport

/// Compares each row of `docs/limits.md` with the program.
@Suite(.exclusive) struct LimitsManualTests {
    private static func size(_ bytes: Int) -> String { Quantity.description(bytes: bytes) }

    /// The limits that no flag changes.
    private static var constants: [String: String] {
        let engine = EngineConfiguration(directory: "")
        return [
            "SQL of a request": Self.size(engine.maximumSQLSize),
            "A value, or a row": Self.size(engine.maximumValueSize),
            "Parameters": "\(Connection.maximumParameters)",
            "Tables that have lost rows through [DROP TABLE](sql.md#foreign-keys)": "\(DropLedger.maximumCount)",
            "Statements before the first write of a [deferred transaction](sql.md#deferred-transactions)":
                "\(ReadRecord.maximumCount)",
            "SELECTs in a statement": "\(NestingLimit.maximumSelects)",
            "Levels of an expression": "\(NestingLimit.maximumExpressionDepth)",
            "Rows of a batch, or of `RETURNING`": Self.size(engine.maximumHeldResult),
            "Statements in a batch": "\(AtomicBatch.maximumStatements)",
            "Open prepared statements": "\(engine.maximumStatementsPerSession)",
            "Receipts of a node": Self.size(engine.maximumReceiptMemory),
            "Rows in a receipt": Self.size(StatementRunner.maximumReceiptSize),
            "Reads, and writes, of a database at a time": "\(CallLimits.maximumRequests)",
            "Reads that wait for a majority": "\(RaftSettings().maximumWaitingReads)",
            "Transactions on a remote leader": "\(CallLimits.maximumSessions)",
            "Levels of closures that call the database itself": "\(CallSemaphore.nestedPermits / 2)",
            "Statements of one transaction in flight": "\(CallLimits.maximumRequests)",
            "Requests and open results": "\(DqliteConnectionConfiguration().maximumQueuedRequests)",
            "Unread rows in memory": Self.size(PartQueue.maximumMemory),
            "Unread rows on the disk": Self.size(PartQueue.maximumFileSize),
            "Closures of live queries": "\(Evaluations.limit)",
            "Pages that a live query tracks": "\(ChangeWatchers.maximumPages)",
            "Rows that `runJobs` reads at a time": Self.size(JobSchedule.maximumSize),
            "SQL and parameters that a node checks for `observe(query)`": Self.size(Observer<Int>.maximumCheckSize),
            "SQL of migrations that share a transaction": Self.size(
                MigrationGroups.maximumSize),
            "Values in a part of [many rows](queries.md#many-rows)": "\(RowParts.Limits().partValues)",
            "SQL with [adapted comparisons](comparisons.md) that the process remembers":
                Self.size(AdaptationCache.maximumSize),
            "Databases that migrate": "\(SharedMigrations.limit)",
            "Seeds and stored members": "\(LeaderSearch<Int>.maximumAddresses)",
            "Bytes in the name of a database": "\(DatabaseName.maximumLength)",
            "Idle sessions of a connection": "\(StatelessSlots.retained)",
            "Idle connections and caches of all databases": Self.size(engine.idleMemory),
            "Idle databases that stay open": "\(engine.maximumIdleDatabases)",
            "Functions and collations": "\(Definitions.maximumCounts.names)",
            "Imports at a time": "\(Uploads.maximumCount)",
            "Remembered host names": "\(HostResolver.maximumHosts)",
        ]
    }

    @Test func pageHasTheLimitsOfTheProgram() throws {
        var defaults = NodeSettings.program
        (defaults.node.storage.memory.bytes, defaults.node.limits.memory.bytes) = (nil, nil)
        let headings = try DocumentationPage.read("docs/limits.md").split(separator: "\n").filter {
            $0.hasPrefix("## ")
        }
        var constants = Self.constants
        for row in try headings.flatMap({ try DocumentationPage.table(after: String($0), in: "docs/limits.md") }) {
            let setting = Setting.all.first { $0.flag.map { row[0].hasSuffix("(`\($0)`)") } == true }
            let expected = setting?.show(defaults) ?? constants.removeValue(forKey: row[0])
            #expect(row[1].filter { !" ,".contains($0) } == expected, "\(row[0])")
        }
        #expect(constants.isEmpty)
    }
}
