/// A state that was durable in a data directory. It cannot become an earlier one, unless the directory loses data.
package struct Sighting: Hashable, Sendable {
    package var node: NodeID
    package var directory: DirectoryID?
    /// The pulse, which orders two states before their terms and indexes do. A cluster that has given up lost entries
    /// may never reach an old index again, but it does reach a higher pulse.
    package var pulse: UInt64
    package var term: Term
    /// The index of a committed entry. Other entries prove nothing, because a leader may remove them.
    package var index: LogIndex

    package init(node: NodeID, directory: DirectoryID?, pulse: UInt64 = 0, term: Term, index: LogIndex) {
        self.node = node
        self.directory = directory
        self.pulse = pulse
        self.term = term
        self.index = index
    }

    /// Returns the latest state that follows from two sightings of one directory.
    func merged(with other: Sighting) -> Sighting {
        guard self.pulse == other.pulse else { return self.pulse > other.pulse ? self : other }
        var merged: Sighting = self
        merged.term = max(self.term, other.term)
        merged.index = max(self.index, other.index)
        return merged
    }
}

/// The encoding in messages and files: four words for each sighting, and a separate list of their pulses.
extension [Sighting] {
    package init(directories: [UInt8], pulses: [UInt8]) {
        self = (0..<directories.count / 32).map { position in
            let directory: UInt64 = directories.word(4 * position + 1)
            return Sighting(
                node: NodeID(directories.word(4 * position)),
                directory: directory == 0 ? nil : DirectoryID(rawValue: directory),
                pulse: position < pulses.count / 8 ? pulses.word(position) : 0,
                term: Term(directories.word(4 * position + 2)), index: LogIndex(directories.word(4 * position + 3)))
        }
    }

    package var directoryBytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(self.count * 32)
        for sighting in self {
            bytes.append(word: sighting.node.rawValue)
            bytes.append(word: sighting.directory?.rawValue ?? 0)
            bytes.append(word: sighting.term.rawValue)
            bytes.append(word: sighting.index.rawValue)
        }
        return bytes
    }

    package var pulseBytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(self.count * 8)
        for sighting in self { bytes.append(word: sighting.pulse) }
        return bytes
    }
}
