import Foundation
import TestSupport
import TestTraits
import Testing
import TortureChecks

@testable import torture

@Suite(.exclusive) struct FileDamageTests {
    @Test(arguments: SimulatedCluster.damages, [["a.db"], ["a.db", "b.db"]])
    func targetsAreTheFilesThatHaveChanged(kind: Damage, databases: [String]) throws {
        let names =
            ["/identity", "/log/term-1", "/log/segment-01"]
            + databases.flatMap { ["/databases/\($0)", "/checksums/\($0)"] }
        for seed in UInt64(1)...8 {
            try withTemporaryDirectory { parent in
                let (files, directory) = (FileManager.default, parent + "/data")
                for folder in ["/log", "/databases", "/checksums"] {
                    try files.createDirectory(atPath: directory + folder, withIntermediateDirectories: true)
                }
                for name in names { try Data(name.utf8).write(to: URL(filePath: directory + name)) }
                var damage = FileDamage(
                    Damage(way: kind.way, file: kind.file, seed: seed), to: directory, olderCopy: "")
                #expect(try damage.apply() != nil)
                let changed = names.filter { files.contents(atPath: directory + $0) != Data($0.utf8) }
                let named = names.filter { name in damage.targets.contains { name.hasPrefix($0) } }
                #expect(named == changed)
            }
        }
    }
}
