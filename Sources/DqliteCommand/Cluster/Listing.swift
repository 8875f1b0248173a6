/// A table about a cluster, which both a terminal and the console can show.
struct Listing {
    /// How a cell should look. Its text says the same.
    enum Tone { case good, notice, bad }

    var header: [String]
    var rows: [[String]]
    /// The column that names the rows. If a narrow terminal needs several tables, each begins with it.
    var key = 0
    /// Returns the tone of the cell in a row and a column, if it has one.
    var tone: (Int, Int) -> Tone? = { _, _ in nil }

    /// Returns the columns with these titles, without tones.
    func selecting(_ titles: [String]) -> Listing {
        let columns: [Int] = titles.compactMap(self.header.firstIndex)
        return Listing(header: columns.map { self.header[$0] }, rows: self.rows.map { row in columns.map { row[$0] } })
    }

    /// - Parameter isTerminal: Whether the text must fit the screen. Scripts need each row in one line.
    func text(isTerminal: Bool) -> String {
        isTerminal ? Terminal.fitted(self) : Terminal.table(self.header, self.rows)
    }
}
