// swift-tools-version: 6.2
import PackageDescription

/// Only `.ci/run` makes warnings errors. Xcode rejects that setting in a dependency, and later compilers warn more.
let isStrict = Context.environment["SWIFT_DQLITE_WARNINGS_AS_ERRORS"] == "yes"

/// Only `scripts/build-release --for-tests` sets this. SwiftPM rejects its unsafe flags in a dependency.
let isForLongTests = Context.environment["SWIFT_DQLITE_LONG_TESTS"] == "yes"

/// Settings for all Swift targets.
var settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
]
if isStrict { settings.append(.treatAllWarnings(as: .error)) }
if isForLongTests { settings.append(.unsafeFlags(["-enable-testing"])) }

let withTLS = TargetDependencyCondition.when(traits: ["TLS"])
let withS3 = TargetDependencyCondition.when(traits: ["S3"])

let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let configuration = Target.Dependency.product(
    name: "Configuration", package: "swift-configuration", condition: .when(traits: ["ConfigurationSupport"]))
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let serviceLifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let swiftProtobuf = Target.Dependency.product(name: "SwiftProtobuf", package: "swift-protobuf")

let package = Package(
    name: "swift-dqlite",
    platforms: [.macOS(.v15)],
    products: [
        .library(name: "Dqlite", targets: ["Dqlite"]),
        .library(name: "DqliteClient", targets: ["DqliteClient"]),
        .library(name: "DqliteServerStores", targets: ["DqliteServerStores"]),
        .library(name: "DqliteNode", targets: ["DqliteNode"]),
        .library(name: "DqliteProtocol", targets: ["DqliteProtocol"]),
        .library(name: "CDqliteProtocol", targets: ["CDqliteProtocol"]),
        .library(name: "CDqliteClient", targets: ["CDqliteClient"]),
        .library(name: "DqliteTesting", targets: ["DqliteTesting"]),
        .executable(name: "dqlite", targets: ["DqliteCommand"]),
        .plugin(name: "DqliteQueriesPlugin", targets: ["DqliteQueriesPlugin"]),
        .plugin(name: "DqliteCheckQueriesPlugin", targets: ["DqliteCheckQueriesPlugin"]),
    ],
    traits: [
        .default(enabledTraits: ["TLS"]),
        .trait(name: "TLS", description: "Encrypts connections. Without it, programs do not build or link BoringSSL."),
        .trait(
            name: "S3", description: "Stores continuous backups in S3. It adds async-http-client and swift-crypto.",
            enabledTraits: ["TLS"]),
        .trait(name: "ConfigurationSupport", description: "Reads the settings with swift-configuration."),
        .trait(
            name: "PlantedDefects",
            description: "Compiles in defects that the project's own tests must detect. Never enable it elsewhere."),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.0"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.0"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.1.0"),
        .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0", traits: []),
        .package(url: "https://github.com/apple/swift-crypto", "3.12.3"..<"5.0.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0"),
        .package(url: "https://github.com/jpsim/Yams", "5.0.1"..<"7.0.0"),
        .package(url: "https://github.com/swift-server/async-http-client", from: "1.30.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: [
        // Protocol: encoding primitives, generated messages in Swift and C, and their framing in NIO buffers.
        .target(name: "DqliteWire", swiftSettings: settings),
        .target(name: "DqliteProtocol", dependencies: ["DqliteWire"], swiftSettings: settings),
        // No target for a system library uses `pkgConfig`. With it, SwiftPM prints a warning if the library is
        // missing, even for packages that depend only on the client.
        .target(name: "CDqliteProtocol", linkerSettings: [.linkedLibrary("protobuf-c")]),
        .target(
            name: "DqliteFraming",
            dependencies: ["DqliteProtocol", "DqliteWire", nioCore],
            swiftSettings: settings),

        // The client for C and other languages. `make install-c` builds it without Swift.
        .target(name: "CDqliteClient", dependencies: ["CDqliteProtocol"]),

        // The tokens of SQL, for the client, the node, the shell, and the generator of queries.
        .target(name: "DqliteSQL", swiftSettings: settings),

        // Files and directories, for all other modules.
        .target(name: "DqliteFiles", swiftSettings: settings),

        // Types that the client and the node share.
        .target(name: "DqliteMembership", swiftSettings: settings),

        // The escaping of users' text in the log.
        .target(
            name: "DqliteLogging", dependencies: [logging],
            swiftSettings: settings),

        // Host names and outgoing connections.
        .target(
            name: "DqliteTransport",
            dependencies: [
                "DqliteFiles", "DqliteMembership", "DqliteThreads", nioCore, nioPosix,
                .product(name: "NIOEmbedded", package: "swift-nio", condition: withTLS),
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: withTLS),
                .product(name: "NIOTLS", package: "swift-nio", condition: withTLS),
            ],
            swiftSettings: settings),
        // Issues certificates. Only the program `dqlite` and the tests link it.
        .target(
            name: "DqliteCertificates",
            dependencies: [
                "DqliteFiles", "DqliteMembership", "DqliteTransport",
                .product(name: "Crypto", package: "swift-crypto", condition: withTLS),
                .product(name: "SwiftASN1", package: "swift-asn1", condition: withTLS),
                .product(name: "X509", package: "swift-certificates", condition: withTLS),
            ],
            swiftSettings: settings),

        // Raft and its log.
        .target(name: "DqliteRaft", swiftSettings: settings),
        .target(name: "DqliteThreads", swiftSettings: settings),
        .target(name: "CChecksum"),
        .target(
            name: "DqliteLog",
            dependencies: ["CChecksum", "DqliteFiles", "DqliteProtocol", "DqliteRaft", "DqliteThreads", "DqliteWire"],
            swiftSettings: settings),

        // Node.
        .systemLibrary(name: "CDqliteSQLite"),
        .systemLibrary(name: "CDqliteZlib"),
        .target(name: "CReplicaPager", dependencies: ["CChecksum", "CDqliteSQLite"]),
        .target(name: "CSQLFunctions", dependencies: ["CDqliteSQLite"]),
        .target(
            name: "DqliteEngine",
            dependencies: [
                "CChecksum", "CReplicaPager", "CSQLFunctions", "CDqliteSQLite", "DqliteFiles", "DqliteProtocol",
                "DqliteRaft", "DqliteSQL", "DqliteThreads", "DqliteWire",
                .product(name: "DequeModule", package: "swift-collections"),
            ],
            swiftSettings: settings),
        .target(
            name: "DqliteNode",
            dependencies: [
                "CChecksum", "CDqliteZlib", "DqliteEngine", "DqliteFiles", "DqliteFraming", "DqliteLog",
                "DqliteLogging", "DqliteMembership", "DqliteProtocol", "DqliteRaft", "DqliteThreads", "DqliteTransport",
                "DqliteValues", "DqliteWire", logging,
                .product(name: "AsyncHTTPClient", package: "async-http-client", condition: withS3),
                .product(name: "Crypto", package: "swift-crypto", condition: withS3),
                .product(name: "Metrics", package: "swift-metrics"),
                nioCore,
                .product(name: "NIOHTTP1", package: "swift-nio"),
                nioPosix,
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: withS3),
                serviceLifecycle,
            ],
            swiftSettings: settings),
        .executableTarget(
            name: "DqliteCommand",
            dependencies: [
                "CDqliteSQLite", "Dqlite", "DqliteCertificates", "DqliteClient", "DqliteFiles", "DqliteNode",
                "DqliteProtocol", "DqliteSQL", "DqliteTransport", "QueryGeneration", argumentParser, logging, nioCore,
                nioPosix, serviceLifecycle,
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            swiftSettings: settings, linkerSettings: [.linkedLibrary("iconv", .when(platforms: [.macOS]))]),

        // A database inside a server process.
        .target(
            name: "Dqlite",
            dependencies: [
                "DqliteClient", "DqliteEngine", "DqliteLogging", "DqliteNode", "DqliteProtocol", "DqliteWire",
                configuration, logging, nioCore, serviceLifecycle,
            ],
            swiftSettings: settings),

        // Clusters for the tests of applications.
        .target(
            name: "DqliteTesting",
            dependencies: ["Dqlite", "DqliteClient", "DqliteNode", logging, nioCore, nioPosix, serviceLifecycle],
            swiftSettings: settings),

        // Client. It exports DqliteValues, which is separate so that Swift rejects a second conformance of `Decimal`
        // and other Foundation types. Swift ignores one if the first is in the module of the protocol.
        .target(
            name: "DqliteValues",
            dependencies: ["DqliteProtocol", "DqliteWire", nioCore],
            swiftSettings: settings),
        .target(
            name: "DqliteClient",
            dependencies: [
                "DqliteFiles", "DqliteFraming", "DqliteLogging", "DqliteMembership", "DqliteProtocol", "DqliteSQL",
                "DqliteThreads", "DqliteTransport", "DqliteValues", "DqliteWire",
                .product(name: "CoreMetrics", package: "swift-metrics"),
                logging, nioCore, nioPosix, serviceLifecycle,
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ],
            swiftSettings: settings),
        // A separate product, so that the client links neither SQLite nor Yams.
        .target(
            name: "DqliteServerStores",
            dependencies: [
                "CDqliteSQLite", "DqliteClient", nioPosix,
                .product(name: "Yams", package: "Yams"),
            ],
            swiftSettings: settings),
        .executableTarget(
            name: "demo",
            dependencies: [
                "CDqliteSQLite", "DqliteClient", "DqliteNode", "NodeProcess", argumentParser, logging, nioCore,
                serviceLifecycle,
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            path: "Examples/Demo", swiftSettings: settings),

        .target(
            name: "BenchmarkSupport", dependencies: [nioCore],
            path: "Benchmarks/BenchmarkSupport", swiftSettings: settings),
        .executableTarget(
            name: "cluster-benchmark",
            dependencies: [
                "BenchmarkSupport", "DqliteClient", "DqliteFraming", "DqliteProtocol", "NodeProcess", "TestSupport",
                argumentParser, logging, nioCore, nioPosix,
            ],
            path: "Benchmarks/ClusterBenchmark", exclude: ["CNode"], swiftSettings: settings),
        .target(name: "AllocationCounter", path: "Benchmarks/AllocationCounter"),
        .executableTarget(
            name: "codec-benchmark",
            dependencies: [
                "AllocationCounter", "CDqliteProtocol", "DqliteProtocol", "DqliteWire", "ProtobufOracle", swiftProtobuf,
            ],
            path: "Benchmarks/CodecBenchmark", swiftSettings: settings),
        .executableTarget(
            name: "copy-benchmark",
            dependencies: ["BenchmarkSupport", "Dqlite", logging, serviceLifecycle],
            path: "Benchmarks/CopyBenchmark", swiftSettings: settings),
        .executableTarget(
            name: "embedded-benchmark",
            dependencies: [
                "AllocationCounter", "BenchmarkSupport", "CDqliteSQLite", "Dqlite", "TestSupport", logging,
                serviceLifecycle,
            ],
            path: "Benchmarks/EmbeddedBenchmark", swiftSettings: settings),
        .executableTarget(
            name: "feature-benchmark", dependencies: ["BenchmarkSupport", "CDqliteSQLite", "Dqlite", logging],
            path: "Benchmarks/FeatureBenchmark", swiftSettings: settings, plugins: ["DqliteQueriesPlugin"]),
        .executableTarget(
            name: "standard-benchmark", dependencies: ["BenchmarkSupport", "Dqlite", logging],
            path: "Benchmarks/StandardBenchmark", swiftSettings: settings, plugins: ["DqliteQueriesPlugin"]),

        // Generator for the protocol's code and documentation.
        .executableTarget(
            name: "ProtocolGenerator",
            dependencies: ["DqliteWire", argumentParser, swiftProtobuf],
            path: "Generator/ProtocolGenerator", swiftSettings: settings),

        // Generator for typed queries. Applications build it too, so it needs no other package.
        .target(
            name: "QueryGeneration", dependencies: ["CDqliteSQLite", "DqliteSQL"], path: "Generator/QueryGeneration",
            swiftSettings: settings),
        .executableTarget(
            name: "QueryGenerator", dependencies: ["QueryGeneration"], path: "Generator/QueryGenerator",
            swiftSettings: settings),
        .plugin(
            name: "DqliteQueriesPlugin", capability: .buildTool(), dependencies: ["QueryGenerator"],
            path: "Generator/DqliteQueriesPlugin"),
        .plugin(
            name: "DqliteCheckQueriesPlugin",
            capability: .command(
                intent: .custom(verb: "check-queries", description: "Checks SQL files against the deployed release.")),
            dependencies: ["QueryGenerator"], path: "Generator/DqliteCheckQueriesPlugin"),

        // Test programs that run nodes in separate processes.
        .target(
            name: "NodeProcess", dependencies: ["CDqliteSQLite", "TestSupport"],
            path: "Tests/Harnesses/Support/NodeProcess",
            swiftSettings: settings),
        .executableTarget(
            name: "log-appender", dependencies: ["DqliteLog", "DqliteRaft"],
            path: "Tests/Harnesses/Support/LogAppender", swiftSettings: settings),
        .target(
            name: "Crowd", dependencies: ["DqliteClient"], path: "Tests/Harnesses/Support/Crowd",
            swiftSettings: settings),
        .target(
            name: "UntidyPrograms", dependencies: ["Dqlite", "TestSupport"], path: "Tests/Harnesses/Programs",
            swiftSettings: settings),
        .target(
            name: "TortureChecks", dependencies: ["CDqliteSQLite", "TestSupport"],
            path: "Tests/Harnesses/Torture/Checks",
            swiftSettings: settings),
        .executableTarget(
            name: "torture",
            dependencies: [
                "Dqlite", "DqliteFraming", "DqliteNode", "DqliteProtocol", "DqliteRaft", "NodeProcess", "TestSupport",
                "Crowd", "TortureChecks", "UntidyPrograms", argumentParser, logging, nioCore, nioPosix,
                serviceLifecycle,
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            path: "Tests/Harnesses/Torture/Command", swiftSettings: settings),
        // The examples of docs/functions.md. Its generated files are committed, because they need an extension.
        .executableTarget(
            name: "vector-search",
            dependencies: ["Dqlite", "DqliteTesting", "TestSupport", logging],
            path: "Tests/VectorSearch", exclude: ["Migrations", "Queries", "queries.conf"], swiftSettings: settings),
        .executableTarget(
            name: "scenario-client", dependencies: ["DqliteClient", logging],
            path: "Tests/ClientScenarios/Swift", swiftSettings: settings),
        .target(
            name: "SoakChecks", dependencies: ["TestSupport"], path: "Tests/Harnesses/Soak/Checks",
            swiftSettings: settings),
        .executableTarget(
            name: "soak",
            dependencies: [
                "BenchmarkSupport", "Crowd", "DqliteClient", "DqliteProtocol", "NodeProcess", "SoakChecks",
                "TestSupport", argumentParser, logging,
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            path: "Tests/Harnesses/Soak/Command", swiftSettings: settings),

        // Tests. A dependency on a program makes SwiftPM build it with them.
        .testTarget(
            name: "UntidyProgramTests",
            dependencies: ["Dqlite", "DqliteTesting", "UntidyPrograms", logging],
            swiftSettings: settings),
        .testTarget(name: "ArchitectureTests", swiftSettings: settings),
        .testTarget(
            name: "DqliteCommandTests", dependencies: ["CDqliteSQLite", "DqliteCommand", "NodeProcess", "TestSupport"],
            swiftSettings: settings),
        .target(
            name: "CReplicaPagerPrograms", dependencies: ["CReplicaPager"],
            path: "Tests/CReplicaPagerTests/Programs", exclude: ["main.c"]),
        .testTarget(
            name: "CReplicaPagerTests", dependencies: ["CReplicaPagerPrograms"], exclude: ["Programs"],
            swiftSettings: settings),
        .testTarget(
            name: "DqliteFramingTests",
            dependencies: ["DqliteFraming", "DqliteProtocol", "DqliteWire", nioCore],
            swiftSettings: settings),
        // Messages that are generated from a test schema, which uses features that the real schema does not use.
        .target(
            name: "GoldenMessages", dependencies: ["DqliteWire"], path: "Tests/GoldenMessages", exclude: ["schema"],
            swiftSettings: settings),
        .testTarget(name: "DqliteWireTests", dependencies: ["DqliteWire"], swiftSettings: settings),
        // Fuzzing targets for libFuzzer (see scripts/fuzz), which the tests also run.
        .target(
            name: "DqliteFuzzing", dependencies: ["DqliteProtocol", "DqliteRaft", "DqliteWire"],
            path: "Tests/Harnesses/Fuzz/Targets",
            swiftSettings: settings),
        // The messages in two other protobuf implementations, for comparison in tests and benchmarks.
        .target(
            name: "ProtobufOracle",
            dependencies: ["CDqliteProtocol", swiftProtobuf],
            path: "Tests/ProtobufOracle", exclude: ["Generated/SHA256SUMS", "Generated/schema.descriptors"]),
        .testTarget(
            name: "DqliteProtocolTests",
            dependencies: [
                "DqliteFuzzing", "DqliteProtocol", "DqliteWire", "ProtobufOracle", "TestSupport", swiftProtobuf,
            ],
            exclude: ["Fixtures"], swiftSettings: settings),
        .testTarget(
            name: "GeneratorTests",
            dependencies: [
                "DqliteProtocol", "DqliteWire", "GoldenMessages", "ProtocolGenerator", "TestSupport", swiftProtobuf,
            ],
            exclude: ["Schema", "SchemaEvolutionProgram.txt"], swiftSettings: settings),
        // Compares inferred types with the results of random statements.
        .executableTarget(
            name: "compare-queries",
            dependencies: ["CDqliteSQLite", "QueryGeneration", "TestSupport", argumentParser],
            path: "Tests/Harnesses/QueryComparison", swiftSettings: settings),
        // Compiles the expected code of all test cases. Each file is named `query.swift`, but file names in a module
        // must be unique. `Compiled` therefore contains links with other names.
        .target(
            name: "GoldenQueries", dependencies: ["DqliteClient"], path: "Tests/GoldenQueries",
            exclude: ["Golden", "Migrations"], swiftSettings: settings),
        .testTarget(
            name: "QueryGenerationTests",
            dependencies: [
                "DqliteNode", "DqliteSQL", "DqliteTesting", "GoldenQueries", "QueryGeneration", "TestSupport",
            ],
            swiftSettings: settings),
        // Runs the expected code of all test cases on a node, and compares it with plain SQLite.
        .testTarget(
            name: "GeneratedQueryTests",
            dependencies: ["CDqliteSQLite", "DqliteTesting", "GoldenQueries", logging, nioCore],
            swiftSettings: settings),
        // Uses the plugin as an application does, with the examples of docs/queries.md.
        .testTarget(
            name: "QueryPluginTests", dependencies: ["DqliteTesting", "TestSupport"], swiftSettings: settings,
            plugins: ["DqliteQueriesPlugin"]),
        .target(
            name: "TestSupport", dependencies: ["DqliteThreads"], path: "Tests/TestSupport", swiftSettings: settings),
        .target(name: "TestTraits", path: "Tests/TestTraits", swiftSettings: settings),
        // A simulated disk for logs, which can lose and tear writes.
        .target(
            name: "LogSimulation",
            dependencies: ["DqliteFiles", "DqliteLog", "DqliteProtocol", "DqliteWire", "TestSupport"],
            path: "Tests/Harnesses/Events/Log", swiftSettings: settings),
        // Simulated clusters in one process and in simulated time.
        .target(
            name: "DqliteSimulation",
            dependencies: [
                "CReplicaPager", "DqliteEngine", "DqliteFiles", "DqliteLog", "DqliteNode", "DqliteProtocol",
                "DqliteRaft", "DqliteThreads", "DqliteWire", "LogSimulation", "TestSupport", "TortureChecks", logging,
                nioCore,
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ],
            path: "Tests/Harnesses/Events/Cluster", swiftSettings: settings),
        .executableTarget(
            name: "simulate",
            dependencies: ["DqliteSimulation", argumentParser],
            path: "Tests/Harnesses/Events/Command", swiftSettings: settings),
        .testTarget(
            name: "DqliteRaftTests", dependencies: ["DqliteFuzzing", "DqliteRaft", "TestSupport"],
            swiftSettings: settings),
        .testTarget(
            name: "DqliteSQLTests", dependencies: ["CDqliteSQLite", "DqliteSQL", "TestSupport"],
            exclude: ["statements.txt"],
            swiftSettings: settings),
        .testTarget(name: "DqliteFilesTests", dependencies: ["DqliteFiles", "TestSupport"], swiftSettings: settings),
        .testTarget(
            name: "DqliteThreadsTests", dependencies: ["DqliteThreads", "TestSupport"], swiftSettings: settings),
        .testTarget(
            name: "DqliteLogTests",
            dependencies: [
                "DqliteFiles", "DqliteLog", "DqliteProtocol", "DqliteRaft", "DqliteThreads", "DqliteWire",
                "LogSimulation", "TestSupport", "log-appender",
            ],
            exclude: ["Golden"], swiftSettings: settings),
        .testTarget(
            name: "DqliteEngineTests",
            dependencies: [
                "CReplicaPager", "CSQLFunctions", "CDqliteSQLite", "DqliteEngine", "DqliteFiles", "DqliteProtocol",
                "DqliteRaft", "DqliteThreads", "DqliteWire", "TestSupport",
            ],
            swiftSettings: settings),
        .testTarget(
            name: "DqliteClientTests",
            dependencies: [
                "DqliteClient", "DqliteFraming", "DqliteProtocol", "DqliteWire", "TestSupport", logging, nioCore,
                .product(name: "NIOEmbedded", package: "swift-nio"),
                nioPosix,
            ],
            swiftSettings: settings),
        .testTarget(
            name: "DqliteTests",
            dependencies: [
                "CDqliteSQLite", "Crowd", "Dqlite", "DqliteClient", "DqliteEngine", "DqliteNode", "DqliteProtocol",
                "DqliteServerStores", "DqliteTesting", "DqliteWire", "TestSupport", configuration,
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
                .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
                logging,
                .product(name: "MetricsTestKit", package: "swift-metrics"),
                nioCore, nioPosix, serviceLifecycle,
            ],
            swiftSettings: settings),
        .testTarget(
            name: "DqliteNodeTests",
            dependencies: [
                "CReplicaPager", "CDqliteSQLite", "Dqlite", "DqliteCertificates", "DqliteClient", "DqliteEngine",
                "DqliteFiles", "DqliteFraming", "DqliteLog", "DqliteNode", "DqliteProtocol", "DqliteRaft",
                "DqliteTesting", "DqliteThreads", "DqliteTransport", "DqliteWire", "LogSimulation", "NodeProcess",
                "TestSupport",
                .product(name: "Crypto", package: "swift-crypto", condition: withTLS),
                logging, nioCore,
                .product(name: "NIOEmbedded", package: "swift-nio"),
                nioPosix,
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: withTLS),
                serviceLifecycle,
            ],
            exclude: ["Releases/Fixtures", "Releases/record.py"], swiftSettings: settings),
    ],
    swiftLanguageModes: [.v6]
)

// These test the harnesses and the demo, which `make test` thus need not compile.
if isForLongTests {
    package.targets += [
        .testTarget(name: "DemoTests", dependencies: ["demo"], swiftSettings: settings),
        .testTarget(
            name: "DqliteSimulationTests", dependencies: ["DqliteLog", "DqliteSimulation", "TestSupport"],
            swiftSettings: settings),
        .testTarget(
            name: "SoakTests", dependencies: ["NodeProcess", "SoakChecks", "TestSupport"], swiftSettings: settings),
        .testTarget(
            name: "TortureTests",
            dependencies: [
                "NodeProcess", "TestSupport", "TortureChecks", "UntidyPrograms", "torture", nioCore, nioPosix,
            ],
            swiftSettings: settings),
    ]
}

for target in package.targets where target.isTest {
    target.dependencies.append("TestTraits")
    // Optimizing the tests themselves would take longer than running them.
    if isForLongTests { target.swiftSettings?.append(.unsafeFlags(["-Onone"])) }
}
