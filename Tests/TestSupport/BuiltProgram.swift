package import Foundation

/// Finds the programs of the same build as the tests. A test cannot build one, because `swift build` would wait for the
/// surrounding `swift test`.
package enum BuiltProgram {
    /// Returns the location of a program. `scripts/select-tests` looks for these calls, so pass a literal.
    package static func url(_ name: String) -> URL {
        // After a filtered build, another program may exist, but be outdated.
        let built = ProcessInfo.processInfo.environment["SWIFT_DQLITE_TEST_PROGRAMS"]?.split(separator: " ")
        precondition(built?.contains(name[...]) != false, "scripts/select-tests missed that a test starts \(name)")
        #if canImport(Darwin)
            // A program of the toolchain loads the tests from `NAME.xctest/Contents/MacOS/NAME`.
            var image = Dl_info()
            dladdr(#dsohandle, &image)
            return URL(filePath: String(cString: image.dli_fname) + "/../../../../" + name).standardized
        #else
            return URL(filePath: CommandLine.arguments[0]).deletingLastPathComponent().appending(path: name)
        #endif
    }
}
