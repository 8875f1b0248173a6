package import Testing

/// Runs one test of the process at a time. Every suite needs this trait.
///
/// Plain `swift test` starts all tests at once, and `.serialized` orders only those of one suite. Hundreds of clusters
/// would then share the processors and the descriptors, and miss their timeouts.
package struct ExclusiveTrait: SuiteTrait, TestTrait, TestScoping {
    private actor Lock {
        private var isHeld = false
        private var waiters: [CheckedContinuation<Void, Never>] = []

        func acquire() async {
            if self.isHeld { await withCheckedContinuation { self.waiters.append($0) } }
            self.isHeld = true
        }

        func release() { if self.waiters.isEmpty { self.isHeld = false } else { self.waiters.removeFirst().resume() } }
    }

    // The wait of a case counts toward its time limit, so it must wait only for the cases of its own function.
    private static let functions = Lock()
    private static let cases = Lock()

    package var isRecursive: Bool { true }

    package func scopeProvider(for test: Test, testCase: Test.Case?) -> Self? { test.isSuite ? nil : self }

    package func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable @concurrent () async throws -> Void
    ) async throws {
        let lock = testCase == nil ? Self.functions : Self.cases
        await lock.acquire()
        do { try await function() } catch {
            await lock.release()
            throw error
        }
        await lock.release()
    }
}

extension Trait where Self == ExclusiveTrait {
    package static var exclusive: Self { Self() }
}
