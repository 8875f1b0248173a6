package import Testing

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Whether computing takes almost no time. Only then do rates and latencies not depend on the machine.
package var isTimeSimulated: Bool { getenv("SIMULATED_SEED") != nil }

extension Trait where Self == ConditionTrait {
    /// Lets `scripts/test` run a test or a suite in real time, with real sockets. All others run in simulated time.
    ///
    /// The test only declines the simulated process. `scripts/run-tests` then starts it in an ordinary one.
    ///
    /// - Parameter need: The thing that the simulated system lacks.
    package static func realTime(_ need: Comment) -> Self { .disabled(if: isTimeSimulated, need) }

    /// Marks the one test of a feature that shows with real sockets what the others check in simulated time.
    package static var realSockets: Self { .realTime("real sockets") }
}
