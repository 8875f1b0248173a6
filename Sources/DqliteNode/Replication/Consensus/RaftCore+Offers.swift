import DqliteRaft

/// The snapshots that leaders offer to this node.
struct SnapshotOffers: Sendable {
    struct Offer: Sendable {
        var request: InstallSnapshot
        var sender: NodeID
        var reply: @Sendable (Bool) -> Void

        var term: Term { self.request.term }
    }

    /// The offers since the last actions, and the snapshot that Raft wants.
    var unanswered: [Offer] = []
    var wanted: SnapshotMetadata?
    /// The term of the leader whose snapshot is being received or installed.
    var receiving: Term?
    /// The offer of a newer leader, which waits until that has ended.
    var waiting: Offer?
}

/// Answers offers of snapshots. The transfer of a newer leader replaces an older one, whose sender may never end it.
extension RaftCore {
    mutating func received(_ offer: SnapshotOffers.Offer) {
        if let term = self.offers.receiving, offer.term > term, offer.term >= self.raft.term, !self.hasFailed {
            self.rejectWaitingOffer()
            self.offers.waiting = offer
        } else {
            self.offers.unanswered.append(offer)
        }
        self.raft.step(.installSnapshot(offer.request), from: offer.sender)
    }

    mutating func rejectWaitingOffer() {
        if let offer = self.offers.waiting.take() { self.actions.done.append { offer.reply(false) } }
    }

    /// Records that the snapshot that was being received is installed or has failed.
    mutating func endReception() {
        self.offers.receiving = nil
        if let offer = self.offers.waiting.take() { self.received(offer) }
    }

    mutating func answerOffers() {
        if !self.offers.unanswered.isEmpty {
            for offer in self.offers.unanswered {
                let isWanted = offer.request.snapshot == self.offers.wanted
                if isWanted { self.offers.receiving = offer.term }
                self.actions.done.append { offer.reply(isWanted) }
            }
            self.offers.unanswered = []
            self.offers.wanted = nil
        }
        if let term = self.offers.receiving, term < self.raft.term {
            self.actions.abandonsSnapshotsBefore = self.raft.term
        }
    }
}
