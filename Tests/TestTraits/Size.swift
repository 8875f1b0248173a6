import Foundation
package import Testing

/// Whether trials and large inputs have their full size, as with `scripts/test --full-size`.
package let isFullSize: Bool = ProcessInfo.processInfo.environment["FULL_SIZE"] == "yes"

/// Chooses the size of a trial or an input, as in `for _ in 0..<sized(50, full: 3000)`.
package func sized<Value>(_ quick: Value, full: Value) -> Value { isFullSize ? full : quick }

/// Returns all arguments of a costly test at full size, and otherwise only the last one.
package func sampled<Value>(_ arguments: [Value]) -> [Value] { sized(arguments.suffix(1), full: arguments) }

extension Trait where Self == ConditionTrait {
    /// Marks a costly test that cannot shrink. Its feature needs other tests without this trait.
    ///
    /// `scripts/run-tests` recognizes the comment.
    package static var fullSizeOnly: Self { .enabled(if: isFullSize, "only at full size") }
}
