// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Bookmarks",
    platforms: [.macOS(.v15)],
    dependencies: [
        // This program needs no TLS, and builds faster without it.
        .package(name: "swift-dqlite", path: "../..", traits: []),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
    ],
    targets: [
        .executableTarget(
            name: "Bookmarks",
            dependencies: [
                .product(name: "DqliteClient", package: "swift-dqlite"),
                .product(name: "DqliteTesting", package: "swift-dqlite"),
                .product(name: "Logging", package: "swift-log"),
            ],
            plugins: [.plugin(name: "DqliteQueriesPlugin", package: "swift-dqlite")])
    ]
)
