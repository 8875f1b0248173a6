import NodeProcess
import TestTraits
import Testing

@Suite(.exclusive, .realTime("named pipes between programs"), .timeLimit(.minutes(2)))
struct FrozenShellTests {
    /// Without heartbeats, the node would keep the lock for 60 seconds.
    @Test func suspendedShellLosesTheWriteLock() async throws {
        try await Node.with { node in
            let ended = try await node.bash(
                """
                cd '\(node.folder)'; mkfifo in out; "$@" 'CREATE TABLE t (a)'
                "$@" <in >out & shell=$!
                exec 3>in 4<out
                echo "BEGIN; INSERT INTO t VALUES (1); SELECT 'locked';" >&3; read -r _ <&4
                kill -STOP $shell
                until "$@" 'INSERT INTO t VALUES (2)' 2>/dev/null || [ $SECONDS -gt 40 ]; do :; done
                kill -KILL $shell; "$@" 'SELECT a FROM t'
                """)
            #expect(ended.output == "a\n2\n", "\(ended)")
        }
    }
}
