#if os(Linux)
    import Foundation
    import NodeProcess
    import Testing

    /// A terminal in which `dqlite sql` runs for the database `shop`.
    final class PseudoTerminal {
        private let hasEditor: Bool
        private var terminal: CInt = -1
        private var device: CInt = -1
        private var process: pid_t?
        /// The output since the last prompt.
        private var output: [UInt8] = []

        /// - Parameter hasEditor: Whether the shell may use libedit.
        /// - Parameter command: A command to run instead of the shell.
        init(_ node: Node, hasEditor: Bool, command: [String]? = nil, width: UInt16 = 250) throws {
            self.hasEditor = hasEditor
            var size = winsize(ws_row: 50, ws_col: width, ws_xpixel: 0, ws_ypixel: 0)
            try #require(openpty(&self.terminal, &self.device, nil, nil, &size) == 0)
            for descriptor in [self.terminal, self.device] { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
            _ = fcntl(self.terminal, F_SETFL, O_NONBLOCK)
            // Only the controlling terminal of a session turns Ctrl-C into a signal.
            let variables = ["HOME=\(node.folder)", "TERM=\(hasEditor ? "xterm" : "dumb")", "LC_ALL=C"]
            let arguments = variables + ["setsid", "--ctty"] + (command ?? node.command())
            self.process = try spawnProcess("/usr/bin/env", arguments) {
                for number: CInt in 0...2 { posix_spawn_file_actions_adddup2(&$0, self.device, number) }
            }
        }

        deinit {
            if let process = self.process, kill(process, SIGKILL) == 0 { waitpid(process, nil, 0) }
            close(self.terminal)
            close(self.device)
        }

        func type(_ keys: String) { #expect(write(self.terminal, keys, keys.utf8.count) == keys.utf8.count) }

        /// Types a line. Returns the output after its echo, up to the end of the next prompt.
        @discardableResult
        func enter(_ line: String, key: String = "\n") async throws -> String {
            self.type(line + key)
            return String(try await self.prompt().drop { $0 != "\n" }.dropFirst())
        }

        /// Waits until the shell reads the next line, and returns the output until then.
        @discardableResult
        func prompt() async throws -> String {
            defer { self.output = [] }
            return try await self.wait { text in
                // libedit shows the prompt before it turns off the terminal's own editing.
                var modes = termios()
                return ["\nshop> ", "\nshop*> ", "\n ...> "].contains(where: text.hasSuffix)
                    && tcgetattr(self.device, &modes) == 0 && (modes.c_lflag & tcflag_t(ICANON) == 0) == self.hasEditor
            }
        }

        /// Waits for some output, and then for the next prompt.
        func prompt(after pattern: Regex<Substring>) async throws -> String {
            try await self.wait { $0.contains(pattern) }
            return try await self.prompt()
        }

        /// Types keys that end the shell, and returns its exit status.
        func leave(with keys: String) async throws -> CInt {
            let process = try #require(self.process)
            self.type(keys)
            var status: CInt = 0
            try await self.wait { _ in waitpid(process, &status, WNOHANG) == process }
            self.process = nil
            return shellStatus(status)
        }

        /// Reads output until it meets the condition.
        @discardableResult
        func wait(until isDone: (String) -> Bool) async throws -> String {
            let deadline = ContinuousClock.now + .seconds(120)
            var bytes = [UInt8](repeating: 0, count: 64 << 10)
            while true {
                let count = max(0, read(self.terminal, &bytes, 64 << 10))
                self.output += bytes[..<count]
                // The terminal's echo of Ctrl-C can come before or after the shell's reaction.
                let text = String(decoding: self.output.filter { $0 != UInt8(ascii: "\r") }, as: UTF8.self)
                    .replacingOccurrences(of: "^C", with: "")
                if isDone(text) { return text }
                try #require(ContinuousClock.now < deadline, "the terminal shows \(text.debugDescription)")
                try await Task.sleep(for: .milliseconds(2))
            }
        }
    }
#endif
