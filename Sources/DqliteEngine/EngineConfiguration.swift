package import CReplicaPager
internal import DqliteFiles
package import DqliteRaft

/// The directory, limits, and options of an ``Engine``.
package struct EngineConfiguration: Sendable {
    /// A node takes its defaults from here, so the tests of the engine run with the settings that users have.
    package static let defaults = EngineConfiguration(directory: "")

    /// The directory that contains the database files. The engine creates the directory if it is missing, but not its
    /// parent.
    package var directory: String
    /// Returns whether short reads, and brief statements of transactions, may now run on the calling thread; see
    /// ``EngineSession/run(_:revision:request:sizeLimit:isCurrent:onSnapshot:write:)``. Such reads take at most a few
    /// hundred microseconds and do not wait for the disk. A write can wait for a few pages that are not in memory.
    package var callerMayRunSQL: @Sendable () -> Bool = { true }
    /// The number of processors that the process may use.
    package var processors: Int = 2
    /// The maximum number of commit groups that a database has in flight. A value above 1 helps if replication takes
    /// milliseconds.
    package var batchesInFlight = 1
    /// The maximum total size of the pages that a transaction changes, in bytes. A larger transaction fails with
    /// SQLITE_FULL (13). Writers also wait while this many bytes are waiting to be replicated.
    package var maximumTransactionSize = Self.largestTransaction
    /// The number of committed page images, of 4 KiB each, that a database file may lack before a checkpoint starts.
    package var checkpointPages = 4096
    /// The number of images up to which a database with scattered changes may postpone its checkpoint, while it keeps
    /// only the newest image of each page. Zero means that none does. A restart redoes 128 MiB in about a second.
    package var postponedPages = (128 << 20) / 4096
    /// The time after which committed pages are copied into the file even if there are only a few. Otherwise, an idle
    /// database would prevent the log from removing old entries.
    package var checkpointIdleLimit: Duration = .seconds(30)
    /// The size of a database's pages in memory, in bytes, above which the engine frees pages that are also in the
    /// file, even if snapshots need them. Readers then read these pages from the file.
    package var softMemoryLimit = 48 << 20
    /// The size of a database's pages in memory, in bytes, above which writers wait while pages are copied into the
    /// file. If a checkpoint makes no progress, the engine closes the oldest snapshot, and its reader fails with
    /// SQLITE_ABORT_ROLLBACK (516).
    package var hardMemoryLimit = 256 << 20
    /// The number of write connections of a database above which the engine closes those of idle sessions, starting
    /// with the session that has been idle the longest.
    package var maximumIdleWriters = 256
    /// The memory of a database's write connections, in bytes, above which the engine closes those of idle sessions.
    /// Each connection has its own copy of the schema. Up to 32 connections without a session, which wait for the next
    /// one for 30 to 60 seconds, may use half as much in addition.
    package var maximumIdleWriterMemory = 128 << 20
    /// The maximum number of idle read connections of a database, which its sessions share. Connections that stay idle
    /// for 30 to 60 seconds are closed, even if there are only a few.
    package var maximumIdleReaders = 32
    /// The maximum size of the rows of a writing statement in autocommit mode, in bytes. They are held in memory until
    /// the statement is committed.
    package var maximumHeldResult = 16 << 20
    /// Whether all requests in the dqlite encoding accept early responses (rule 6).
    package var respondsEarly = false
    /// How long a writer waits for the write lock before it fails with SQLITE_BUSY (5). A session can change this with
    /// `PRAGMA busy_timeout`.
    package var writeTimeout: Duration = .seconds(5)
    /// The maximum number of threads for short reads. A connection can use at most half of them, and the connections to
    /// a database can use three quarters. Some additional threads compile writes, and each database has one that runs
    /// them. Threads start when needed and end when idle.
    package var maximumThreads = 64
    /// How long a read may use one of these threads. Longer reads get additional threads and yield to each other, so
    /// that at most two per CPU run at the same time. Each connection can have one such read, and all connections
    /// together can have at least four times ``maximumThreads``. Further ones use the threads for short reads.
    package var maximumShortRead: Duration = .milliseconds(10)
    /// The total time that the running requests of a connection may use the threads for short reads while another
    /// connection waits for one and uses none, such as 60 seconds of a single request or 2 seconds of 30 requests.
    /// After this time, the oldest request fails with SQLITE_INTERRUPT (9). Requests that only compile a statement have
    /// 5% of this time.
    package var maximumThreadTime: Duration = .seconds(60)
    /// The maximum number of requests that wait for a thread. Further requests fail with SQLITE_BUSY (5).
    package var maximumWaitingRequests = 65_536
    /// The time after which an idle thread ends.
    package var threadIdleLimit: Duration = .seconds(10)
    /// The maximum number of databases. The same limit applies to the number of databases that sessions have open,
    /// which includes databases that do not exist yet.
    package var maximumDatabases = 1024
    /// The number of open databases above which the engine closes the files of those that no session uses.
    package var maximumIdleDatabases = 256
    /// The number of further databases that stay open, without connections, while their files lack pages.
    package var maximumRestingDatabases = 1024
    /// The memory for idle connections and open files of all databases but the most recently used one, in bytes.
    package var idleMemory = 192 << 20
    /// The maximum number of prepared statements of a session.
    package var maximumStatementsPerSession = 4096
    /// The maximum total size of the SQL of a session's prepared statements, in bytes.
    package var maximumStatementBytesPerSession = 16 << 20
    /// The maximum total size of the SQL of prepared statements and of the rows in ``maximumHeldResult``, in bytes, for
    /// all sessions together. Above this limit, each session can still use 16 KiB.
    package var maximumSessionMemory = 512 << 20
    /// The maximum size of the SQL of a request, in bytes.
    package var maximumSQLSize = 16 << 20
    /// The maximum size of a value or a row, in bytes. Larger ones fail with SQLITE_TOOBIG (18).
    ///
    /// This also limits the memory and time that one function call can take, because SQLite checks for interrupts and
    /// timeouts only between the instructions of its virtual machine, and a function call is one instruction. LIKE and
    /// GLOB take time proportional to the product of the sizes of their arguments, so a pattern may have at most 1000
    /// bytes. After a call of ``Engine/limitMemory(to:)``, the limit is lower for statements with values above 1 MiB.
    package var maximumValueSize = 64 << 20
    /// The maximum size of the memory that SQLite may allocate to compile or run a statement, in bytes. A statement
    /// that needs more fails with SQLITE_NOMEM (7). This limit and the next one require ``Engine/limitMemory(to:)``.
    package var maximumStatementMemory = 256 << 20
    /// The maximum size of the memory that SQLite may allocate for a connection, with its schema, its caches, and its
    /// compiled statements, in bytes.
    package var maximumConnectionMemory = 512 << 20
    /// The maximum total size of SQLite's temporary files, in bytes. SQLite uses them to sort rows, for indexes that it
    /// creates for a statement, and for TEMP tables. A statement that needs more fails with SQLITE_FULL (13).
    package var maximumTemporarySize = 4 << 30
    /// The number of compiled statements that a session's write connection caches by their SQL. A read connection,
    /// which sessions share, has one cache for the SQL of requests and one for prepared statements. Each of them holds
    /// four times this number. A prepared statement that is not in the cache is compiled again. Statements with more
    /// than 256 KiB of SQL, or that occupy more than 1 MiB, are never cached.
    package var statementCacheCapacity = 64
    /// How long a request may run. After this time, it fails with SQLITE_INTERRUPT (9). The time in which the client
    /// does not read the result does not count.
    package var maximumStatementDuration: Duration = .seconds(600)
    /// How long a transaction may stay open, and how long a statement in autocommit mode may hold the write lock. After
    /// this time, it is rolled back, and the session's current or next request fails with SQLITE_ABORT_ROLLBACK (516).
    package var maximumTransactionDuration: Duration = .seconds(600)
    /// How long a transaction may wait for the session's next request, and how long a result that holds the write lock
    /// may wait for the client to read it. After this time, the transaction is rolled back.
    package var transactionIdleLimit: Duration = .seconds(60)
    /// How long a result that does not hold the write lock may wait for the client to read it. After this time, the
    /// request fails.
    package var maximumResultPause: Duration = .seconds(600)
    /// How long the queries of a deferred transaction may take together, so that the node still checks them if its
    /// snapshot is outdated (rule 97). The limit applies to each of their three runs.
    package var maximumRecordedDuration: Duration = .milliseconds(500)
    /// The approximate maximum size of a part of a result, in bytes. A larger row gets its own part.
    package var partSize = 65_536
    /// The largest PRAGMA cache_size that a session may set, in bytes.
    package var maximumCacheSize = 64 << 20
    /// How long ``Engine/close(because:)`` waits for running work to end.
    package var closeTimeout: Duration = .seconds(10)

    /// The directory in which the checksums of each database's pages are cached. If `nil`, the engine reads a whole
    /// file whenever it opens it.
    package var checksumDirectory: String?
    /// The damaged databases with which the engine starts although no other node has a copy. Each has the index of its
    /// last finished checkpoint, so that the exception ends with the next one.
    package var acceptedDamage: [DatabaseKey: LogIndex] = [:]
    /// Whether the engine remembers which entry has last changed each page, for a continuous backup.
    package var recordsChanges = false

    /// The functions, collations, and modules that every connection gets.
    package var definitions = Definitions.none
    /// The name of this node in messages for clients.
    package var nodeName = "this node"

    /// The limit for the pages that wait for a group, in bytes.
    package var maximumEntrySize = 64 << 20
    /// The number of pages in a part. With its header, a part fits into a message of 1 MiB.
    package var partPages = 248
    /// The number of pages of a transaction above which it keeps them on the disk.
    package var memoryPages = 4096
    /// Whether a database exceeds ``batchesInFlight`` while commits are slow, and lets groups wait for queued writers.
    package var pacesGroups = true
    /// Whether a statement may exceed ``maximumTemporarySize`` by twice the size of its database.
    package var temporarySizeGrows = true

    /// The time after which a running request is reported as slow.
    package var slowStatement: Duration = .seconds(1)
    /// The number after which those of the sessions begin.
    package var sessionNumberBase: UInt64 = 0

    /// The size of the largest transaction that a database supports, in bytes.
    package static let largestTransaction = Int(RP_MAXIMUM_TRANSACTION_PAGES) * Int(RP_PAGE_SIZE)

    /// The memory for the receipts of exactly-once writes, and also that for their large results, in bytes.
    package var maximumReceiptMemory = 16 << 20
    /// The number of exactly-once sessions that can begin in a term. Tests lower it.
    package var sessionsPerTerm = WriteSessions.maximumCount

    /// Returns the number of free bytes on the disk of a directory, or `nil` if it is not known. Tests replace it.
    package var freeSpace: @Sendable (String) -> Int? = { DiskSpace(at: $0)?.free }
    /// Replacements for the system calls that change files, for tests.
    package var fileCalls: FileCalls?
    /// Whether the file system ignores the case and the Unicode form of names, for tests. If `nil`, the engine finds
    /// out.
    package var foldsNames: Bool?
    /// Returns a random schema version for a deleted database (rule 18). Simulations derive it from their seed.
    package var newSchemaVersion: @Sendable () -> Int32 = { .random(in: 1...Int32.max) }
    #if PlantedDefects
        package var defects: EngineDefects = []
    #endif
    /// Returns the simulated time. If this is set, the engine has no threads (see ``Engine/takeJob(_:)``) and skips its
    /// self-test.
    package var time: (@Sendable () -> MonotonicInstant)?

    /// Creates the default configuration for databases in `directory`.
    package init(directory: String) { self.directory = directory }

    /// Passes the planted defects to a pager.
    func plantDefects(in options: inout rp_options) {
        #if PlantedDefects
            options.skips_verification = self.defects.contains(.skipsVerification)
            options.ignores_failed_read = self.defects.contains(.ignoresFailedRead)
            options.keeps_pages_beyond_size = self.defects.contains(.keepsPagesBeyondSize)
        #endif
    }
}

/// The system calls that change database files.
///
/// @unchecked: the functions must be callable from any thread.
package struct FileCalls: @unchecked Sendable {
    package var calls: rp_file_calls

    package init(calls: rp_file_calls) { self.calls = calls }
}
