#if S3
    import DqliteClient
    import DqliteTesting
    import Foundation
    import NodeProcess
    import TestSupport
    import TestTraits
    import Testing

    @testable import DqliteNode

    /// Meets the answers that AWS documents, and those of proxies. `scripts/test-s3` runs these tests against
    /// `Tests/S3/stand-in`, whose first lines describe its faults.
    @Suite(.exclusive, .timeLimit(.minutes(5)), .enabled(if: BackupSite.minio != nil, "needs scripts/test-s3"))
    struct S3Tests {
        private func script(_ faults: String, on site: BackupSite) throws {
            try Data(faults.utf8).write(to: URL(filePath: site.path + "/site/faults"), options: .atomic)
        }

        /// Returns the names of more objects than two pages of a listing have.
        private func fill(_ site: BackupSite) async throws -> [String] {
            let names = (100..<350).map { "history-1/rounds/\($0)" }
            for name in names { try await site.base.put(name, bytes: Array(name.utf8)) }
            return names
        }

        @Test(arguments: ["broken", "cut", "tokenless", "page", "slow-down", "hang-up"])
        func listingIsWholeOrFails(fault: String) async throws {
            try await BackupSite.with { site in
                let names = try await self.fill(site)
                try self.script("ok \(fault) \(fault) ok \(fault)", on: site)
                #expect(try await site.base.list(prefix: "history-") == names)
                try self.script("ok \(fault)*", on: site)
                await #expect(throws: DqliteNodeError.self) { try await site.base.list(prefix: "history-") }
            }
        }

        @Test func pageOfAProxyProvesNothing() async throws {
            try await BackupSite.with { site in
                try await site.base.put("a", bytes: [1])
                try self.script("page*", on: site)
                async let put: Void? = try? site.base.put("b", bytes: [2])
                async let deletion: Void? = try? site.base.delete("a")
                await #expect(throws: DqliteNodeError.self) { try await site.base.get("a") }
                #expect(await [put, deletion].allSatisfy { $0 == nil })

                try self.script("page slow-down hang-up ok cut", on: site)
                try await site.base.put("b", bytes: [2, 3])
                #expect(try await site.base.get("b") == [2, 3])
            }
        }

        @Test func refusalIsNotRepeated() async throws {
            try await BackupSite.with { site in
                try self.script("denied", on: site)
                let error = await #expect(throws: DqliteNodeError.self) { try await site.base.put("a", bytes: []) }
                #expect(error?.message.hasSuffix("status 403: AccessDenied: Access Denied") == true)
                try await site.goDown()
                let refusal = await #expect(throws: DqliteNodeError.self) { try await site.base.get("a") }
                #expect(refusal?.message.hasSuffix("has failed: Connection refused") == true)
            }
        }

        @Test func serverMayIgnoreARange() async throws {
            try await BackupSite.with { site in
                try await site.base.put("a", bytes: [0, 1, 2, 3])
                try self.script("whole", on: site)
                #expect(try await site.base.get("a", range: 1..<3) == [1, 2])
            }
        }

        /// At 100 KB/s, a part needs more than twice the time for which a connection may be silent.
        @Test(arguments: [false, true]) func slowTransferIsNotGivenUp(downloads: Bool) async throws {
            try await BackupSite.with { site in
                let bytes = [UInt8](repeating: 7, count: 8 << 20)
                if downloads { try await site.base.put("a", bytes: bytes) }
                try self.script("crawl denied*", on: site)
                if !downloads {
                    try await site.base.put("a", bytes: bytes)
                    try self.script("", on: site)
                }
                #expect(try await site.base.get("a")?.count == bytes.count)
            }
        }

        @Test func silentConnectionIsGivenUp() async throws {
            try await BackupSite.with { site in
                try self.script("freeze", on: site)
                try await site.base.put("a", bytes: [1])
                #expect(try await site.base.get("a") == [1])
            }
        }
    }
#endif
