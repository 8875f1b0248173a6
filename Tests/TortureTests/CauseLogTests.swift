import TestTraits
import Testing
import UntidyPrograms

@testable import torture

@Suite(.exclusive) struct CauseLogTests {
    @Test func faultExplainsOnlyItsOwnErrorsUntilShortlyAfterItsEnd() {
        let log = CauseLog()
        log.begin(.fullDisk, at: .seconds(10))
        log.begin(.damage, at: .seconds(15))
        log.end(.fullDisk, at: .seconds(20))
        func times(_ causes: Set<Cause>) -> [Int] {
            [9, 10, 50, 51].filter { log.hasAny(of: causes, at: .seconds($0)) }
        }
        #expect(times([.fullDisk]) == [10, 50])
        #expect(times([.damage]) == [50, 51])
        #expect(times([.diskError]).isEmpty && times([]).isEmpty)
    }
}
