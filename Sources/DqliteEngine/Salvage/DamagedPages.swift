/// The pages of a damaged database, and the B-trees to which they belong.
struct DamagedPages {
    /// The pages that can be reached from a root.
    struct Tree {
        let root: Int
        /// Whether the tree is an index or a table without rowids, or `nil` if that is not known.
        var isIndex: Bool?
        /// The intact pages that contain rows.
        var pages: [UInt32] = []
        var lostPages = 0
        /// Whether a lost page may have had children, which then belong to no tree.
        var mayHaveOrphans = false
    }

    private let file: PageFile
    /// Whether each page is known to be damaged, starting with page 1.
    private let isLost: [Bool]
    private let isVerified: Bool
    /// The content of page 1, or `nil` if it is lost.
    let first: [UInt8]?
    /// Whether each page is known to be free or in a tree.
    private var isClaimed: [Bool]
    /// Whether all free pages are known. A free page can still contain deleted rows.
    private(set) var knowsFreePages = false

    init(_ file: PageFile, isLost: [Bool], isVerified: Bool) {
        self.file = file
        self.isVerified = isVerified
        self.isLost = isLost
        self.first = isLost[0] ? nil : file.page(1)
        self.isClaimed = Array(repeating: false, count: isLost.count)
        guard var trunk = self.first?.number(at: 32, size: 4) else { return }
        while trunk != 0 {
            guard self.claim(trunk), let bytes = self.bytes(trunk) else { return }
            let count = bytes.number(at: 4, size: 4)
            guard 8 + 4 * count <= bytes.count else { return }
            for position in 0..<count { _ = self.claim(bytes.number(at: 8 + 4 * position, size: 4)) }
            trunk = bytes.number(at: 0, size: 4)
        }
        self.knowsFreePages = true
    }

    /// Whether each damaged page is known to be free or in a tree.
    var hasLocatedAllDamage: Bool { self.isVerified && zip(self.isLost, self.isClaimed).allSatisfy { !$0 || $1 } }

    private func bytes(_ number: Int) -> [UInt8]? {
        number == 1 ? self.first : self.isLost[number - 1] ? nil : self.file.page(number)
    }

    /// Returns a page, or `nil` if it is lost or not a B-tree page.
    func page(_ number: Int) -> BTreePage? { self.bytes(number).flatMap { BTreePage($0, number: number) } }

    /// Returns `false` if the page does not exist or is already claimed.
    private mutating func claim(_ number: Int) -> Bool {
        guard number >= 1, number <= self.isClaimed.count, !self.isClaimed[number - 1] else { return false }
        self.isClaimed[number - 1] = true
        return true
    }

    /// Finds the pages of a tree.
    mutating func tree(at root: Int, isIndex: Bool?) -> Tree {
        var tree = Tree(root: root, isIndex: isIndex)
        var (lostDepths, leafDepths) = (Set<Int>(), Set<Int>())
        var stack = [(root, 0)]
        while let (number, depth) = stack.popLast() {
            guard self.claim(number), let page = self.page(number), page.isIndex == tree.isIndex ?? page.isIndex else {
                tree.lostPages += 1
                lostDepths.insert(depth)
                continue
            }
            tree.isIndex = page.isIndex
            if page.rowCount > 0 { tree.pages.append(UInt32(number)) }
            if page.isLeaf { leafDepths.insert(depth) }
            stack += page.children.reversed().map { ($0, depth + 1) }
        }
        // All leaves have the same depth.
        tree.mayHaveOrphans = !lostDepths.isSubset(of: leafDepths)
        return tree
    }

    /// Finds the parts of trees that no known tree reaches. Call this after ``tree(at:isIndex:)`` for all known roots.
    mutating func orphans() -> [Tree] {
        var isRoot = self.isClaimed.map { !$0 }
        for number in 1...isRoot.count where !self.isClaimed[number - 1] {
            let page = self.page(number)
            if page == nil { isRoot[number - 1] = false }
            for child in page?.children ?? [] where isRoot.indices.contains(child - 1) { isRoot[child - 1] = false }
        }
        return isRoot.indices.filter { isRoot[$0] }.map { self.tree(at: $0 + 1, isIndex: nil) }
    }
}
