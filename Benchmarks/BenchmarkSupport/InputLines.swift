import Foundation

/// Returns the lines of the standard input. A thread of its own reads them, because reading blocks.
package func inputLines() -> AsyncStream<String> {
    let (lines, input) = AsyncStream.makeStream(of: String.self)
    Thread.detachNewThread {
        while let line = readLine() { input.yield(line) }
        input.finish()
    }
    return lines
}
