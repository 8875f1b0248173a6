import Foundation

/// Prints a line without buffering, even if standard output is a pipe.
func printLine(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }
