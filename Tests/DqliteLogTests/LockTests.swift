import DqliteLog
import Foundation
import TestTraits
import Testing

@Suite(.exclusive) struct LockTests {
    /// A child process has a duplicate of each descriptor until it has started its program.
    @Test func closedLogIsUnlockedDespiteDuplicateDescriptor() throws {
        try LogTests.withDirectory { path in
            let log = try Log(directory: path)
            var (lock, other) = (stat(), stat())
            try #require(stat(path + "/lock", &lock) == 0)
            let descriptor = (0..<getdtablesize()).first {
                fstat($0, &other) == 0 && other.st_ino == lock.st_ino && other.st_dev == lock.st_dev
            }
            let duplicate = dup(try #require(descriptor))
            defer { close(duplicate) }
            #expect(throws: LogError.self) { try Log(directory: path) }
            log.close()
            try Log(directory: path).close()
        }
    }
}
