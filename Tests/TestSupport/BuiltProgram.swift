package import Foundation

/// Finds the programs of the same build as the tests. A test cannot build one, because `swift build` would wait for the
/// surrounding `swift test`.
package enum BuiltProgram {
    /// Returns the location of a program. A test target must depend on it.
    package static func url(_ name: String) -> URL {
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
