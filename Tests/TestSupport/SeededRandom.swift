/// A SplitMix64 generator. The same seed always gives the same numbers.
package struct SeededRandom: RandomNumberGenerator, Sendable {
    private var state: UInt64

    package init(seed: UInt64) { self.state = seed }

    package mutating func next() -> UInt64 {
        self.state &+= 0x9e37_79b9_7f4a_7c15
        var z = self.state
        z = (z ^ z >> 30) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ z >> 27) &* 0x94d0_49bb_1331_11eb
        return z ^ z >> 31
    }

    package mutating func below(_ count: Int) -> Int { Int.random(in: 0..<count, using: &self) }

    package mutating func pick<Element>(_ elements: [Element]) -> Element { elements[self.below(elements.count)] }

    /// Returns `true` with a probability of `percent` percent.
    package mutating func chance(_ percent: Int) -> Bool { self.below(100) < percent }

    /// Returns `true` with a probability of one in `count`.
    package mutating func once(in count: Int) -> Bool { self.below(count) == 0 }
}
