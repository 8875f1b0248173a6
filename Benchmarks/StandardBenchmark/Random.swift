/// The generator SplitMix64. Swift's default generator makes a system call for each number.
struct Random: RandomNumberGenerator {
    private var state = UInt64.random(in: .min ... .max)

    mutating func next() -> UInt64 {
        self.state &+= 0x9E37_79B9_7F4A_7C15
        var value: UInt64 = self.state
        value = (value ^ (value >> 30)) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ (value >> 27)) &* 0x94D0_49BB_1331_11EB
        return value ^ (value >> 31)
    }

    /// Returns an independent generator.
    mutating func split() -> Random {
        var other: Random = self
        other.state = self.next()
        return other
    }

    mutating func number(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &self) }

    mutating func chance(percent: Int) -> Bool { self.number(1...100) <= percent }

    /// Returns NURand of TPC-C's clause 2.1.6, with 0 as its constant.
    mutating func skewed(_ mask: Int, _ range: ClosedRange<Int>) -> Int {
        (self.number(0...mask) | self.number(range)) % range.count + range.lowerBound
    }

    /// Returns groups of 11 digits with hyphens between them, as sysbench does.
    mutating func digits(groups: Int) -> String {
        let count: Int = groups * 12 - 1
        return String(unsafeUninitializedCapacity: count) { bytes in
            for index in 0..<count {
                bytes[index] = index % 12 == 11 ? UInt8(ascii: "-") : UInt8(ascii: "0") + UInt8(self.number(0...9))
            }
            return count
        }
    }
}
