import DqliteFiles

/// Finds the memory limit that Linux enforces for this process, for example in a container.
enum ControlGroup {
    /// The limit in bytes when the process first asked for it, or `nil` if there is none.
    static let memoryLimit = Self.memoryLimit(root: "")

    /// Returns the lowest limit of the process's cgroup and its ancestors, or `nil` if there is none.
    ///
    /// - Parameter root: The directory that contains `proc` and the mount points.
    static func memoryLimit(root: String) -> Int? {
        // Each line has the form ID:CONTROLLERS:PATH. Version 2 lists no controllers.
        let groups = self.lines(root + "/proc/self/cgroup")
            .map { $0.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false) }.filter { $0.count == 3 }
        var limits: [Int] = []
        for line in self.lines(root + "/proc/self/mountinfo") {
            // See proc_pid_mountinfo(5). The type, the source, and the options follow the dash.
            let fields = line.split(separator: " ")
            guard let dash = fields.firstIndex(of: "-"), dash > 4, fields.count > dash + 3 else { continue }
            let isVersion2 = fields[dash + 1] == "cgroup2"
            guard isVersion2 || fields[dash + 1] == "cgroup" && self.includesMemory(fields[dash + 3]),
                let group = groups.first(where: { isVersion2 ? $0[1].isEmpty : self.includesMemory($0[1]) })
            else { continue }
            // A container often sees only its own part of the hierarchy, which starts at `top`.
            let (path, top) = (group[2].split(separator: "/"), self.unescaped(fields[3]).split(separator: "/"))
            guard path.starts(with: top), !path.contains("..") else { continue }
            var directory = root + self.unescaped(fields[4])
            for name in [""] + path.dropFirst(top.count) {
                directory += "/" + name
                limits += self.limits(in: directory, isVersion2: isVersion2)
            }
        }
        // Version 1 reports a number close to 2^63 if there is no limit.
        return limits.filter { $0 > 0 && $0 < .max / 2 }.min()
    }

    private static func limits(in directory: String, isVersion2: Bool) -> [Int] {
        // Without a limit, this file contains "max".
        if isVersion2 { return self.lines(directory + "/memory.max").compactMap { Int($0) } }
        // The statistics include the limits of ancestors that the process cannot see.
        let key = "hierarchical_memory_limit "
        let inherited = self.lines(directory + "/memory.stat").filter { $0.hasPrefix(key) }
        return (self.lines(directory + "/memory.limit_in_bytes") + inherited.map { $0.dropFirst(key.count) })
            .compactMap { Int($0) }
    }

    private static func includesMemory(_ list: Substring) -> Bool { list.split(separator: ",").contains("memory") }

    private static func unescaped(_ path: Substring) -> String {
        String(path).replacing("\\040", with: " ").replacing("\\134", with: "\\")
    }

    private static func lines(_ path: String) -> [Substring] {
        String(decoding: (try? SmallFile.read(path, limit: 1 << 20)) ?? [], as: UTF8.self).split(separator: "\n")
    }
}

/// The memory that the process may use, of which the default limits are shares.
struct AvailableMemory: Sendable, Hashable {
    /// The size in bytes, or `nil` if it is unlimited.
    var bytes = ControlGroup.memoryLimit

    /// Returns a default limit, in whole MiB.
    ///
    /// - Parameters:
    ///   - divisor: The number by which the available memory is divided.
    ///   - usual: The default if there is enough memory. The result is never larger.
    ///   - needed: The sizes that other settings require.
    func share(_ divisor: Int, usual: Int, atLeast needed: Int?...) -> Int {
        guard let bytes = self.bytes else { return usual }
        let share = max(1, (bytes / divisor) >> 20) << 20
        return min(usual, needed.reduce(share) { max($0, $1 ?? 0) })
    }
}
