import QueryGeneration

#if canImport(Darwin)
    import Darwin
#elseif canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

// The plugins run this program. On the command line, use `dqlite queries` instead.
let isCheck: Bool = CommandLine.arguments.count == 4 && CommandLine.arguments[2] == "--against"
guard CommandLine.arguments.count == 3 || isCheck else {
    ErrorOutput.report("usage: QueryGenerator FOLDER (OUTPUT-FOLDER | --against DEPLOYED)")
    exit(2)
}
ErrorOutput.reportCrashes()
do throws(QueryFolder.FileError) {
    let folder = QueryFolder(CommandLine.arguments[1])
    let result = try folder.generate()
    for diagnostic in result.diagnostics { ErrorOutput.report(diagnostic) }
    if result.hasErrors { exit(1) }
    if isCheck { exit(try folder.check(result, against: CommandLine.arguments[3]) ? 0 : 1) }
    try QueryFolder.write(result.files, to: CommandLine.arguments[2])
} catch {
    ErrorOutput.report("error: \(error)")
    exit(1)
}
