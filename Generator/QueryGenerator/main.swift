import QueryGeneration

#if canImport(Darwin)
    import Darwin
#elseif canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

// DqliteQueriesPlugin runs this program. On the command line, use `dqlite queries` instead.
guard CommandLine.arguments.count == 3 else {
    ErrorOutput.report("usage: QueryGenerator FOLDER OUTPUT-FOLDER")
    exit(2)
}
ErrorOutput.reportCrashes()
do throws(QueryFolder.FileError) {
    let result = try QueryFolder(CommandLine.arguments[1]).generate()
    for diagnostic in result.diagnostics { ErrorOutput.report(diagnostic) }
    if result.hasErrors { exit(1) }
    try QueryFolder.write(result.files, to: CommandLine.arguments[2])
} catch {
    ErrorOutput.report("error: \(error)")
    exit(1)
}
