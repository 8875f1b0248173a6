import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Reads lines from the terminal with libedit.
///
/// It loads the library at run time, so that the program builds and runs without it. The terminal's own editing is the
/// fallback, which has no history.
struct LineEditor: Sendable {
    enum Input {
        /// A line without its line feed.
        case line([UInt8])
        case interrupt
        case end
    }

    private typealias ReadLine = @convention(c) (UnsafePointer<CChar>) -> UnsafeMutablePointer<CChar>?
    private typealias AddHistory = @convention(c) (UnsafePointer<CChar>) -> CInt
    private typealias ReadCharacter = @convention(c) (UnsafeMutableRawPointer?) -> CInt

    /// The library's names on Debian and Fedora, and in Homebrew. Apple's own libedit keeps only the low byte of each
    /// character that its callback returns.
    private static let names = [
        "libedit.so.2", "libedit.so.0", "/opt/homebrew/opt/libedit/lib/libedit.0.dylib",
        "/usr/local/opt/libedit/lib/libedit.0.dylib",
    ]
    /// Records the events while libedit reads a line. Its callback has no context.
    private static let events = Mutex((isInterrupted: false, isInvalid: false))

    private var library: (readLine: ReadLine, addHistory: AddHistory, history: HistoryFile?)?

    var hasLibrary: Bool { self.library != nil }

    init() {
        guard getenv("TERM").map({ String(cString: $0) }) != "dumb",
            let handle = Self.names.lazy.compactMap({ (name: String) in dlopen(name, RTLD_NOW) }).first,
            let readLine = dlsym(handle, "readline"), let addHistory = dlsym(handle, "add_history"),
            let readCharacter = dlsym(handle, "rl_getc_function"),
            let inhibitsCompletion = dlsym(handle, "rl_inhibit_completion"),
            // In another locale, libedit would drop the characters that the locale lacks.
            ["C.UTF-8", "en_US.UTF-8"].contains(where: { (name: String) in setlocale(LC_CTYPE, name) != nil })
        else { return }
        let callback: ReadCharacter = { _ in LineEditor.nextCharacter() }
        readCharacter.storeBytes(of: callback, as: ReadCharacter.self)
        // A tab in pasted SQL must not complete a file name.
        inhibitsCompletion.storeBytes(of: 1, as: CInt.self)
        let (add, history) = (unsafeBitCast(addHistory, to: AddHistory.self), HistoryFile())
        for line in history?.load() ?? [] { _ = add(line) }
        self.library = (unsafeBitCast(readLine, to: ReadLine.self), add, history)
    }

    /// Shows the prompt, and blocks until the user has entered a line.
    func read(prompt: String) -> Input {
        guard let library = self.library else { return Self.readPlainLine(prompt: prompt) }
        Self.events.withLock { $0 = (false, false) }
        let line = library.readLine(prompt)
        defer { free(line) }
        let events = Self.events.withLock { $0 }
        if events.isInterrupted { return .interrupt }
        guard let line else { return .end }
        let text = String(cString: line)
        // Keep the line invalid, so that it is rejected instead of stored with replacement characters.
        if events.isInvalid { return .line(Array(text.utf8).replacing("\u{fffd}".utf8, with: [0xff])) }
        if !text.allSatisfy(\.isWhitespace) {
            _ = library.addHistory(text)
            library.history?.append(text)
        }
        return .line(Array(text.utf8))
    }

    /// Returns the next Unicode scalar for libedit, or -1 to abandon the line. libedit's own function would not notice
    /// a signal that another thread receives.
    private static func nextCharacter() -> CInt {
        var bytes: [UInt8] = []
        while true {
            switch Keyboard.next() {
            case .byte(let byte): bytes.append(byte)
            case .end: return -1
            case .interrupt:
                self.events.withLock { $0.isInterrupted = true }
                return -1
            }
            if let scalar = String(validating: bytes, as: UTF8.self)?.unicodeScalars.first { return CInt(scalar.value) }
            // The first byte has a leading one for each byte of the character.
            if bytes.count >= (~bytes[0]).leadingZeroBitCount {
                self.events.withLock { $0.isInvalid = true }
                return 0xfffd
            }
        }
    }

    private static func readPlainLine(prompt: String) -> Input {
        _ = try? StandardStreams.output(Array(prompt.utf8))
        var line: [UInt8] = []
        while true {
            switch Keyboard.next() {
            case .byte(UInt8(ascii: "\n")): return .line(line)
            case .byte(let byte): line.append(byte)
            case .interrupt: return .interrupt
            case .end: return line.isEmpty ? .end : .line(line)
            }
        }
    }
}
