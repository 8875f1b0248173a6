import NIOCore
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct TimeLimitTests {
    @Test func extremeDurationsKeepTheirDirection() {
        for duration in [Duration.seconds(-1), .seconds(Int64.min), .seconds(-1e19)] {
            #expect(TimeAmount(clamping: duration) == .zero)
        }
        for duration in [Duration.seconds(Int64.max), .seconds(1e19)] {
            #expect(TimeAmount(clamping: duration) == .nanoseconds(.max))
        }
    }
}
