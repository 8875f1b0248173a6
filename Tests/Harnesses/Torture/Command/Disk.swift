import Foundation
import NodeProcess

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A node's disk: a separate in-memory file system, so that filling it does not affect anything else.
struct Disk: Sendable {
    let path: String
    private var ballast: String { self.path + "/ballast" }

    /// Mounts a disk.
    ///
    /// - Returns: The disk, or `nil` if this user cannot mount one.
    static func mount(at path: String, scratch: String) async -> Disk? {
        guard
            let process = try? ChildProcess(
                ["/usr/bin/mount", "-t", "tmpfs", "-o", "size=1g", "tmpfs", path], log: scratch)
        else { return nil }
        return await process.waitForExit(timeout: .seconds(10)) == 0 ? Disk(path: path) : nil
    }

    func unmount(scratch: String) async {
        guard let process = try? ChildProcess(["/usr/bin/umount", self.path], log: scratch) else { return }
        _ = await process.waitForExit(timeout: .seconds(10))
    }

    func fill() {
        // Other systems cannot mount such a disk.
        #if os(Linux)
            let descriptor = open(self.ballast, O_CREAT | O_WRONLY, 0o600)
            guard descriptor >= 0 else { return }
            defer { close(descriptor) }
            var end = 0
            for step in [64 << 20, 1 << 20, 4096] {
                while posix_fallocate(descriptor, off_t(end), off_t(step)) == 0 { end += step }
            }
        #endif
    }

    func empty() { unlink(self.ballast) }
}
