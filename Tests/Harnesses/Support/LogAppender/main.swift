// Appends to the log in a directory until it is killed, and prints each durable index. `KilledProcessTests` runs it.
import DqliteLog
import DqliteRaft

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

func appendForever(_ directory: String) throws {
    var configuration = LogConfiguration()
    configuration.segmentSize = 256 << 10
    let log = try Log(directory: directory, configuration: configuration)
    if log.hardState.term == .zero { try log.save(HardState(term: Term(1))) }
    var index = log.status.lastIndex
    while true {
        index = index.next
        let entry = Entry(
            index: index, term: Term(1),
            data: [UInt8](repeating: UInt8(truncatingIfNeeded: index.rawValue), count: Int(index.rawValue % 5000)))
        do throws(LogError) {
            try log.append([entry]) { result in
                guard case .success(let index) = result else { return }
                let line = Array("\(index)\n".utf8)
                _ = write(1, line, line.count)
            }
        } catch .queueFull {
            index = index.previous
            sched_yield()
        }
    }
}

try appendForever(CommandLine.arguments[1])
