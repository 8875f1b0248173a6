import DqliteRaft

/// A node's committed view: the pages of the file, with the changes of all applied entries.
struct View {
    private(set) var pages: [Page]
    private var hashes: [UInt64]
    /// The combined hash of all pages.
    private(set) var hash: UInt64
    private(set) var applied: LogIndex
    /// The index of the entry that must be applied before the first read, because the file may have some pages of
    /// entries up to this one (rule 22).
    let opensAt: LogIndex
    /// For each page, the images that the file may lack.
    private var unsaved: [[(index: LogIndex, page: Page)]]
    private(set) var unsavedCount = 0

    init(pages: [Page], applied: LogIndex, opensAt: LogIndex) {
        self.pages = pages
        self.hashes = pages.enumerated().map { $1.hash(at: $0) }
        self.hash = self.hashes.reduce(0, ^)
        self.applied = applied
        self.opensAt = opensAt
        self.unsaved = Array(repeating: [], count: pages.count)
    }

    var isOpen: Bool { self.applied >= self.opensAt }

    /// Applies an entry. The command is `nil` if the entry has no pages.
    mutating func apply(_ command: Command?, at index: LogIndex) {
        self.applied = index
        guard let command else { return }
        for (number, page) in command.pages {
            self.pages[number] = page
            self.hash ^= self.hashes[number]
            self.hashes[number] = page.hash(at: number)
            self.hash ^= self.hashes[number]
            self.unsaved[number].append((index, page))
            self.unsavedCount += 1
        }
    }

    /// Returns the images that a checkpoint up to an index must write: the newest one of each changed page.
    func images(through index: LogIndex) -> [(number: Int, page: Page)] {
        self.unsaved.enumerated().compactMap { number, versions in
            versions.last { $0.index <= index }.map { (number, $0.page) }
        }
    }

    /// Discards the images up to an index. Call this after a checkpoint has written them to the file.
    mutating func saved(through index: LogIndex) {
        for number in self.unsaved.indices {
            let count = self.unsaved[number].prefix { $0.index <= index }.count
            self.unsaved[number].removeFirst(count)
            self.unsavedCount -= count
        }
    }
}
