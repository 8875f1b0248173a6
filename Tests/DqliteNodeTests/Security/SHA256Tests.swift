#if TLS
    import TestSupport
    import TestTraits
    import Testing

    @testable import DqliteNode

    @Suite(.exclusive) struct SHA256Tests {
        @Test func agreesWithSwiftCrypto() {
            var random = SeededRandom(seed: 1)
            for size in 0..<200 {
                let message = (0..<size).map { _ in UInt8(random.below(256)) }
                let key = (0...random.below(150)).map { UInt8($0) }
                #expect(SHA256.code(message, key: key) == referenceCode(message, key: key))
            }
        }
    }
#endif
