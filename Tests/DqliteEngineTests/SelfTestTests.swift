import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Self-test", .exclusive)
struct SelfTestTests {
    #if os(Linux)
        @Test("the self-test needs no disk space, so a node can start on a full disk")
        func needsNoDisk() throws { try SelfTest.run(in: "/there/is/no/such/directory") }
    #endif
}
