import DqliteProtocol
import TestTraits
import Testing

@Suite(.exclusive) struct FrameHeaderTests {
    @Test func headerHasDocumentedLayout() {
        let header = FrameHeader(bodyWords: 0x0403_0201, code: 5, revision: 6)
        #expect(headerBytes(header) == [1, 2, 3, 4, 5, 6, 0, 0])
        // Decoding ignores the last two bytes of the header, and all bytes after it.
        #expect(([1, 2, 3, 4, 5, 6, 7, 8, 9] as [UInt8]).withUnsafeBytes { FrameHeader($0) } == header)
    }

    @Test func largestBodySizeDoesNotOverflow() {
        #expect(FrameHeader(bodyWords: .max, code: 0).bodySize == 8 * Int(UInt32.max))
    }
}
