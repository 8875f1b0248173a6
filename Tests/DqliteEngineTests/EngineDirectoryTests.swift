import DqliteEngine
import DqliteProtocol
import Foundation
import TestTraits
import Testing

@Suite("The directory of the databases", .exclusive)
struct EngineDirectoryTests {
    @Test(
        "a file system that folds names never stores two databases in one file",
        arguments: [("Notes", "notes"), ("caf\u{e9}", "cafe\u{301}"), ("stra\u{df}e", "STRASSE")])
    func foldedNames(_ first: String, _ second: String) throws {
        let engine = try TestEngine { $0.foldsNames = true }
        try engine.session(first).exec("CREATE TABLE t (a)")
        // The first database is only in memory now, and only in its file after the restart.
        #expect(failure { try engine.session(second) }?.message.contains("cannot tell") == true)
        engine.engine.close()
        let restarted = try TestEngine(after: engine) { $0.foldsNames = true }
        #expect(failure { try restarted.session(second) }?.code == FailureCode.cannotOpen)
        try restarted.session(first).exec("INSERT INTO t VALUES (1)")
        try restarted.session("other").exec("CREATE TABLE t (a)")
    }

    #if os(Linux)
        @Test("temporary files are next to the databases, and have no name")
        func temporaryFiles() throws {
            let engine = try TestEngine()
            let session = try engine.session()
            try session.exec("CREATE TEMP TABLE large AS SELECT zeroblob(8000000)")
            let open = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")
                .compactMap { try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/" + $0) }
            #expect(open.contains { $0.hasPrefix(engine.directory + "/temporary-") && $0.hasSuffix("(deleted)") })
            withExtendedLifetime(session) {}
        }
    #endif
}
