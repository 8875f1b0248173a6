import SoakChecks
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive) struct GrowthTests {
    /// Judges 1,200 samples, which may rise by 10.
    private func grows(share: Double = 0, seed: UInt64 = 1, _ value: (Int, inout SeededRandom) -> Int) -> Bool {
        var random = SeededRandom(seed: seed)
        let samples = (0..<1200).map { Double(value($0, &random)) }
        return Growth(of: samples, tolerance: .init(amount: 10, share: share)) != nil
    }

    @Test func levelAndFallingFiguresPass() {
        #expect(!self.grows { _, _ in 100 })
        #expect(!self.grows { time, _ in 2000 - time })
    }

    @Test(arguments: [7, 50, 149, 170, 300]) func sawtoothPasses(period: Int) {
        #expect(!self.grows { time, _ in 100 + time % period })
    }

    @Test func noisePasses() {
        for seed: UInt64 in 1...100 {
            #expect(!self.grows(seed: seed) { _, random in 100 + random.below(30) })
            // Other programs disturb more and more of the samples.
            #expect(!self.grows(seed: seed) { time, random in random.below(1800) < time ? 5000 : 100 })
        }
    }

    @Test func warmUpPasses() {
        #expect(!self.grows { time, _ in min(time, 300) })
        #expect(!self.grows { time, _ in min(time, 700) })
        #expect(!self.grows { time, _ in [0, 50, 104, 138, 153, 155, 152, 156][time / 150] })
    }

    @Test func stepsPass() {
        #expect(!self.grows { time, _ in 100 + 500 * [500, 800, 1000].count { $0 < time } })
    }

    @Test func riseWithinTolerancePasses() {
        #expect(!self.grows { time, _ in 100 + time / 100 })
        #expect(!self.grows(share: 0.1) { time, _ in 1000 + time / 10 })
        #expect(self.grows(share: 0.1) { time, _ in 100 + time / 10 })
    }

    @Test func slowLeakFails() {
        #expect(self.grows { time, _ in 100 + time / 50 })
    }

    @Test func slowLeakFailsUnderSawtoothAndNoise() {
        #expect(self.grows { time, _ in 100 + time / 30 + time % 25 * 20 })
        for seed: UInt64 in 1...100 {
            #expect(self.grows(seed: seed) { time, random in time / 30 + (random.chance(60) ? random.below(500) : 0) })
        }
    }

    @Test func leakFailsIfOneWindowFalls() {
        #expect(self.grows { time, _ in time / 10 - (time < 750 ? 0 : 30) })
    }

    @Test func levelsAreLowValuesAfterWarmUp() {
        let samples: [Double] = [0, 0, 0, 0, 0, 0, 9, 1, 9, 2, 9, 9, 9, 9, 3, 4, 4, 4, 9, 5, 9, 9, 9, 6]
        #expect(Growth.levels(of: samples) == [1, 2, 3, 4, 5, 6])
    }
}
