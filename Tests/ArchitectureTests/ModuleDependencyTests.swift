import Foundation
import TestTraits
import Testing

/// Compares the imports of every file with the allowed dependencies between modules.
@Suite(.exclusive) struct ModuleDependencyTests {
    /// For each module, the modules that it may import, in addition to those in `platform`.
    static let allowed: [String: Set<String>] = [
        "DqliteWire": [],
        "DqliteProtocol": ["DqliteWire"],
        "DqliteFraming": ["DqliteProtocol", "DqliteWire", "NIOCore"],
        "DqliteFiles": [],
        "DqliteLogging": ["Logging"],
        "DqliteMembership": [],
        "DqliteRaft": [],
        "DqliteSQL": [],
        "DqliteThreads": [],
        "DqliteTransport": [
            "DqliteFiles", "DqliteMembership", "DqliteThreads", "NIOCore", "NIOEmbedded", "NIOPosix", "NIOSSL",
            "NIOTLS",
        ],
        "DqliteCertificates": [
            "DqliteFiles", "Crypto", "DqliteMembership", "DqliteTransport", "Foundation", "FoundationEssentials",
            "SwiftASN1", "X509",
        ],
        "DqliteLog": ["DqliteFiles", "CChecksum", "DqliteProtocol", "DqliteRaft", "DqliteThreads", "DqliteWire"],
        "DqliteEngine": [
            "DqliteFiles", "CReplicaPager", "CSQLFunctions", "CDqliteSQLite", "DqliteProtocol", "DqliteRaft",
            "DqliteSQL", "DqliteThreads", "DqliteWire", "CChecksum", "DequeModule",
        ],
        "DqliteNode": [
            "DqliteFiles", "DqliteEngine", "DqliteFraming", "DqliteLog", "DqliteMembership", "DqliteProtocol",
            "DqliteRaft", "CDqliteZlib",
            "DqliteThreads", "DqliteTransport", "DqliteWire", "Logging", "Metrics", "NIOCore", "NIOHTTP1", "NIOPosix",
            "ServiceLifecycle", "AsyncHTTPClient", "Crypto", "NIOSSL", "DqliteValues", "DqliteLogging", "CChecksum",
        ],
        "DqliteValues": ["DqliteProtocol", "DqliteWire", "Foundation", "FoundationEssentials", "NIOCore"],
        "DqliteClient": [
            "DqliteFiles", "DqliteFraming", "DqliteMembership", "DqliteProtocol", "DqliteTransport", "DqliteValues",
            "DqliteWire",
            "Foundation", "FoundationEssentials", "CoreMetrics", "Logging", "NIOCore", "NIOPosix", "ServiceLifecycle",
            "Tracing", "DqliteSQL", "DqliteLogging", "DqliteThreads",
        ],
        "DqliteServerStores": ["CDqliteSQLite", "DqliteClient", "Foundation", "NIOPosix", "Yams"],
        "Dqlite": [
            "DqliteClient", "DqliteEngine", "DqliteNode", "DqliteProtocol", "Foundation", "FoundationEssentials",
            "Configuration", "DqliteLogging", "DqliteWire", "Logging", "NIOCore", "ServiceLifecycle",
        ],
        "DqliteTesting": [
            "Dqlite", "DqliteClient", "DqliteNode", "Foundation", "FoundationEssentials", "Logging", "NIOCore",
            "NIOPosix", "ServiceLifecycle",
        ],
        "DqliteCommand": [
            "DqliteFiles", "ArgumentParser", "CDqliteSQLite", "DqliteCertificates", "DqliteClient", "DqliteNode",
            "DqliteProtocol", "DqliteTransport", "DqliteSQL", "Logging", "NIOCore", "NIOHTTP1", "NIOPosix",
            "Dqlite", "Foundation", "FoundationEssentials", "QueryGeneration", "ServiceLifecycle", "UnixSignals",
        ],
    ]
    static let platform: Set<String> = ["Darwin", "Dispatch", "Glibc", "Musl", "Synchronization"]

    @Test func everyModuleHasRules() throws {
        let folders = try FileManager.default.contentsOfDirectory(atPath: Repository.root + "/Sources")
            .filter { !$0.hasPrefix(".") && !$0.hasPrefix("C") }
        #expect(Set(folders) == Set(Self.allowed.keys))
    }

    @Test(arguments: allowed.keys.sorted())
    func importsOnlyAllowedModules(module: String) throws {
        let allowed = try #require(Self.allowed[module])
        let files = try Repository.swiftFiles(under: "Sources/\(module)")
        #expect(!files.isEmpty)
        for file in files {
            for imported in try Repository.imports(of: file) where imported != module {
                #expect(
                    allowed.contains(imported) || Self.platform.contains(imported),
                    "\(file) imports \(imported), but \(module) must not depend on it")
            }
        }
    }

    /// A public declaration is a promise. A product exposes the modules that it imports in public.
    @Test func onlyProductsAndWhatTheyExposeArePublic() throws {
        func code(of module: String) throws -> [String] {
            try Repository.swiftFiles(under: (module == "QueryGeneration" ? "Generator/" : "Sources/") + module).flatMap
            {
                try Repository.lines(of: $0).filter { $0.has("public") && !$0.begins(with: "//") }
            }
        }
        let products = try Repository.text(of: "Package.swift").matches(of: /\.library\(name: "(Dqlite\w*)"/)
        var exposed = Set(products.map { String($0.1) })
        var unread = exposed
        while let module = unread.popFirst() {
            for match in try code(of: module).compactMap({ $0.firstMatch(of: /public import (Dqlite\w*)/) })
            where exposed.insert(String(match.1)).inserted { unread.insert(String(match.1)) }
        }
        #expect(exposed.contains("DqliteWire") && !exposed.contains("DqliteEngine"))
        for module in Set(Self.allowed.keys).subtracting(exposed) + ["QueryGeneration"] {
            // Code that other modules inline needs public imports.
            let lines = try code(of: module).filter { $0.contains(/^\s*(@\w+ |[a-z]+ )*public (?!import)/) }
            #expect(lines.isEmpty, "\(module) is no product, so make these declarations package")
        }
    }

    /// C modules use libraries through headers, so the same rule applies to their includes.
    @Test(arguments: [
        ("CDqliteProtocol", ["protobuf-c/protobuf-c.h"]),
        ("CChecksum", ["cpuid.h"]),
        ("CReplicaPager", ["sqlite3.h", "crc32c.h", "malloc.h"]),
        ("CSQLFunctions", ["sqlite3.h"]),
    ])
    func includesOnlyAllowedHeaders(module: String, libraries: [String]) throws {
        let root = Repository.root + "/Sources/" + module
        let files = try #require(FileManager.default.enumerator(atPath: root))
            .compactMap { $0 as? String }.filter { $0.hasSuffix(".h") || $0.hasSuffix(".c") }
        #expect(!files.isEmpty)
        let own = Set(files.map { $0.split(separator: "/").last! })
        let posix = /(errno|fcntl|pthread|sched|std[a-z]+|string|time|unistd|sys\/[a-z]+)\.h/
        for file in files {
            for line in try String(contentsOfFile: root + "/" + file, encoding: .utf8).split(separator: "\n")
            where line.hasPrefix("#include") {
                let header = line.drop { $0 != "<" && $0 != "\"" }.dropFirst().prefix { $0 != ">" && $0 != "\"" }
                #expect(
                    libraries.contains(String(header)) || own.contains(header.split(separator: "/").last ?? "")
                        || header.wholeMatch(of: posix) != nil,
                    "\(module)/\(file) includes \(header), but \(module) must not depend on it")
            }
        }
    }
}
