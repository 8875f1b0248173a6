import Foundation
import PackagePlugin

/// `swift package check-queries FOLDER --against DEPLOYED`, which needs only the generator.
@main
struct DqliteCheckQueriesPlugin: CommandPlugin {
    func performCommand(context: PluginContext, arguments: [String]) throws {
        var extractor = ArgumentExtractor(arguments)
        let deployed: [String] = extractor.extractOption(named: "against")
        guard deployed.count == 1, extractor.remainingArguments.count == 1 else {
            return Diagnostics.error("usage: swift package check-queries Sources/TARGET --against FOLDER-OR-REVISION")
        }
        let generator: Process = try Process.run(
            context.tool(named: "QueryGenerator").url,
            arguments: extractor.remainingArguments + ["--against"] + deployed)
        generator.waitUntilExit()
        if generator.terminationStatus != 0 { Diagnostics.error("the check against \(deployed[0]) failed") }
    }
}
