/// The exact values of the registers that determine jumps. Where paths meet, a flag gets the values of all of them.
extension Interpreter {
    /// Returns the values that a flag can have.
    func values(of flag: Int32) -> [Int32] {
        MachineState.Flag.isSet(flag) ? self.flagSets[Int(MachineState.Flag.firstSet - flag)] : [flag]
    }

    /// Merges the flags of another path. Returns `true` if this changes them.
    func join(_ flags: inout [Int32], with others: [Int32]) -> Bool {
        var (index, hasChanged) = (0, false)
        while index < flags.count {
            let (own, other) = (flags[index], others[index])
            if own != other {
                flags[index] = self.union(own, other)
                hasChanged = hasChanged || flags[index] != own
            }
            index += 1
        }
        return hasChanged
    }

    private func union(_ first: Int32, _ second: Int32) -> Int32 {
        if first == MachineState.Flag.unknown || second == MachineState.Flag.unwritten { return first }
        if second == MachineState.Flag.unknown || first == MachineState.Flag.unwritten { return second }
        let pair: Int = Int(first) << 32 | Int(UInt32(bitPattern: second))
        if let known = self.flagUnions[pair] { return known }
        let values: [Int32] = Set(self.values(of: first) + self.values(of: second)).sorted()
        let index: Int = self.flagSets.firstIndex(of: values) ?? self.flagSets.count
        if index == self.flagSets.count { self.flagSets.append(values) }
        self.flagUnions[pair] = MachineState.Flag.firstSet - Int32(index)
        return MachineState.Flag.firstSet - Int32(index)
    }
}
