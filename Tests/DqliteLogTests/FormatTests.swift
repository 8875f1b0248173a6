import DqliteRaft
import DqliteWire
import Foundation
import LogSimulation
import TestSupport
import TestTraits
import Testing

@testable import DqliteLog

/// The format of the files must not change.
@Suite(.exclusive) struct FormatTests {
    static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Golden")

    /// Returns a hex dump with 16 bytes in each line. Omits lines that contain only zeros.
    static func text(_ bytes: [UInt8]) -> String {
        stride(from: 0, to: bytes.count, by: 16).compactMap { offset in
            let row = bytes[offset..<min(offset + 16, bytes.count)]
            guard row.contains(where: { $0 != 0 }) else { return nil }
            return String(format: "%06x", offset) + row.map { String(format: " %02x", $0) }.joined() + "\n"
        }.joined()
    }

    /// Without space for a manifest, the log writes the same bytes as release 0.2.0. The manifest changes only the
    /// versions of the term files.
    @Test(arguments: [false, true]) func filesMatchGoldenFiles(hasManifest: Bool) throws {
        let disk = SimulatedDisk(seed: 5)
        if !hasManifest { disk.faults.capacity = 4096 }
        var log = try Harness(disk: disk, configuration: Harness.small(2048))
        disk.faults.capacity = .max
        log.save(HardState(term: Term(2), vote: NodeID(5)))
        try log.append([24])
        try log.append([3, 0, 16])
        log.run()
        try log.offer(.checkpoint(database: "app.db", CheckpointProgress(intent: LogIndex(3), done: LogIndex(2))))
        try log.offer(.cut(lastIndex: LogIndex(3), lastTerm: Term(2)))
        log.run()
        try log.append([1500])
        log.run()
        try log.append([40])
        log.run()
        log.close()
        #expect(disk.files.keys.contains("manifest-1") == hasManifest)
        for (name, bytes) in disk.files where name != Segment.spareName {
            let suffix = hasManifest && name.hasPrefix("term") ? "-with-manifest.txt" : ".txt"
            let file = Self.folder.appending(path: name + suffix)
            let text = Self.text(bytes)
            if !FileManager.default.fileExists(atPath: file.path),
                ProcessInfo.processInfo.environment["DQLITE_RECORD"] == "1"
            {
                try FileManager.default.createDirectory(at: Self.folder, withIntermediateDirectories: true)
                try text.write(to: file, atomically: true, encoding: .utf8)
            }
            #expect(try String(contentsOf: file, encoding: .utf8) == text, "\(name)")
        }
    }

    @Test func bodiesHaveTheSameChecksumAtEachAlignment() {
        var random = SeededRandom(seed: 1)
        let bytes = (0..<100).map { _ in UInt8(random.below(256)) }
        for start in 0...8 {
            // The definition of the checksum, one bit at a time.
            let expected = ~bytes[start...].reduce(~UInt32(0)) { crc, byte in
                (0..<8).reduce(crc ^ UInt32(byte)) { crc, _ in crc & 1 == 1 ? (crc >> 1) ^ 0x82f6_3b78 : crc >> 1 }
            }
            for split in start...100 {
                var checksum = bytes[start..<split].withUnsafeBytes { CRC32C($0) }
                bytes[split...].withUnsafeBytes { checksum.update($0) }
                #expect(checksum.value == expected)
            }
        }
    }

    /// The test vectors of RFC 3720, appendix B.4, and the usual check value for the digits 1 to 9.
    @Test func checksumsMatchPublishedVectors() {
        #expect(CRC32C.checksum(Array("123456789".utf8)) == 0xe306_9283)
        #expect(CRC32C.checksum([UInt8](repeating: 0, count: 32)) == 0x8a91_36aa)
        #expect(CRC32C.checksum([UInt8](repeating: 0xff, count: 32)) == 0x62a8_ab43)
        #expect(CRC32C.checksum([UInt8](0..<32)) == 0x46dd_794e)
        #expect(CRC32C.checksum((0..<32).reversed()) == 0x113f_db5c)
        #expect(CRC32C.checksum([]) == 0)
    }
}
