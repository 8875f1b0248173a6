import Foundation

#if canImport(Glibc)
    package import Glibc
#elseif canImport(Musl)
    package import Musl
#else
    package import Darwin
#endif

#if canImport(Darwin)
    package typealias SpawnFileActions = posix_spawn_file_actions_t?
#else
    package typealias SpawnFileActions = posix_spawn_file_actions_t
#endif

/// The system could not start a program.
package struct SpawnError: Error, CustomStringConvertible {
    package var executable: String
    package var code: CInt

    package var description: String { "cannot start \(self.executable): \(String(cString: strerror(self.code)))" }
}

/// Starts a program with default signal handling. The caller must call `waitpid` to collect its exit status.
///
/// - Parameter environment: All variables, or `nil` for those of this process.
/// - Parameter openFiles: Sets up the program's file descriptors.
/// - Returns: The process ID.
package func spawnProcess(
    _ executable: String, _ arguments: [String], environment: [String: String]? = nil,
    openFiles: (inout SpawnFileActions) -> Void
) throws(SpawnError) -> pid_t {
    #if canImport(Darwin)
        var (actions, attributes): (SpawnFileActions, posix_spawnattr_t?) = (nil, nil)
    #else
        var (actions, attributes) = (SpawnFileActions(), posix_spawnattr_t())
    #endif
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    openFiles(&actions)
    // Reset ignored and blocked signals, which a child process would inherit.
    posix_spawnattr_init(&attributes)
    defer { posix_spawnattr_destroy(&attributes) }
    var signals = sigset_t()
    sigfillset(&signals)
    posix_spawnattr_setsigdefault(&attributes, &signals)
    sigemptyset(&signals)
    posix_spawnattr_setsigmask(&attributes, &signals)
    posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK))
    var words: [UnsafeMutablePointer<CChar>?] = ([executable] + arguments).map { strdup($0) } + [nil]
    let lines: [String] = (environment ?? [:]).map { "\($0)=\($1)" }.sorted()
    var variables: [UnsafeMutablePointer<CChar>?] = lines.map { strdup($0) } + [nil]
    defer { for word in words + variables { free(word) } }
    var id: pid_t = 0
    let code = variables.withUnsafeMutableBufferPointer { variables in
        posix_spawn(
            &id, executable, &actions, &attributes, &words, environment == nil ? environ : variables.baseAddress)
    }
    guard code == 0 else { throw SpawnError(executable: executable, code: code) }
    return id
}

/// Lets a program keep only its standard descriptors, because a connection stays open while any process has it.
func closeInheritedDescriptors(_ actions: inout SpawnFileActions) {
    typealias CloseFrom = @convention(c) (UnsafeMutableRawPointer, CInt) -> CInt
    // Only glibc has this function, and Swift does not import it.
    if let address = dlsym(dlopen(nil, RTLD_NOW), "posix_spawn_file_actions_addclosefrom_np") {
        _ = withUnsafeMutablePointer(to: &actions) { unsafeBitCast(address, to: CloseFrom.self)($0, 3) }
    } else {
        // The proxies use up to about 1,500.
        for descriptor in 3..<min(getdtablesize(), 8192) { posix_spawn_file_actions_addclose(&actions, descriptor) }
    }
}
