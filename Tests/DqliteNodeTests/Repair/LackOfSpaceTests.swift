import DqliteFiles
import DqliteLog
import Foundation
import Logging
import Testing

@testable import DqliteEngine
@testable import DqliteNode

@Suite struct LackOfSpaceTests {
    @Test(arguments: [
        (FileError.Operation.write, ENOSPC, true), (.create, EDQUOT, true), (.rename, ENOSPC, true),
        (.sync, ENOSPC, false), (.write, EIO, false), (.open, EMFILE, false),
    ])
    func failureOfMemberKeepsItsCause(operation: FileError.Operation, code: CInt, lacksSpace: Bool) async {
        let cause = FileError(operation, file: "file", code: code)
        let layers: [@Sendable () throws -> Void] = [
            { throw cause }, { throw LogError.failed(cause) }, { try EngineError.onDisk { throw cause } },
            { try SnapshotError.onDisk { throw cause } },
        ]
        for layer in layers {
            let state = Watchers(MemberState())
            let duty = Duty(name: "test", isVital: true) {
                do { try layer() } catch { throw DqliteNodeError(.engine, "cannot continue", error) }
            }
            await duty.run(state, Logger(label: "test") { _ in RecordedLog() })
            #expect(state.current.failure?.lacksSpace == lacksSpace)
        }
    }
}
