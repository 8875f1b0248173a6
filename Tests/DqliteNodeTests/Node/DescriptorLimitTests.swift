import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct DescriptorLimitTests {
    @Test(arguments: [64, 256, 1024, 4096, 1 << 20])
    func limitsLeaveDescriptorsForTheLog(descriptors: Int) {
        let limits = DqliteNodeConfiguration.Limits().fitting(descriptors: descriptors)
        #expect(2 * limits.connections + limits.peerConnections + limits.databases <= descriptors * 7 / 8)
        #expect(limits.connections >= descriptors / 6 || limits.connections == 1024)
        #expect(limits.peerConnections >= 8)
    }

    @Test func limitsThatFitDoNotChange() {
        let limits = DqliteNodeConfiguration.Limits()
        #expect(limits.fitting(descriptors: 4096) == limits)
        #expect(limits.fitting(descriptors: .max) == limits)
    }
}
