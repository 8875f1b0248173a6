#if PlantedDefects
    #if canImport(Glibc)
        internal import Glibc
    #elseif canImport(Musl)
        internal import Musl
    #else
        internal import Darwin
    #endif

    /// A defect that tests plant in the real files of all logs of a process, with the variable `DQLITE_PLANTED_DEFECT`.
    package enum LogDefect: String {
        case ignoresFailedWrite, repeatsFailedSync, syncsNoDirectory

        package static let current = getenv("DQLITE_PLANTED_DEFECT").flatMap { Self(rawValue: String(cString: $0)) }
    }
#endif
