import DqliteClient

/// One figure of the last 15 minutes, as SVG. Its line has a gap where no member has reported it.
struct Plot {
    let title: String
    let figure: KeyPath<ClusterWatch.Sample, Double?>
    /// Whether the samples count events, so that the plot shows their sum instead of the last one.
    var isCount = false
    var text: (Double) -> String = { $0 < 10 && $0 != $0.rounded() ? "\(($0 * 10).rounded() / 10)" : "\(Int($0))" }

    func html(of samples: [ClusterWatch.Sample]) -> HTML {
        // Any node can send any number.
        let values: [Double?] = samples.map { $0[keyPath: self.figure].map { min($0, 1e9) } }
        let known: [Double] = values.compactMap(\.self)
        let highest: Double = known.max() ?? 0
        var (path, isGap): (String, Bool) = ("", true)
        for (sample, value) in zip(samples, values) {
            defer { isGap = value == nil }
            guard let value, let newest = samples.last else { continue }
            let x = Int(900 - 900 * ((newest.time - sample.time) / ClusterWatch.span))
            let y = Int(100 - (highest > 0 ? 100 * value / highest : 0))
            // A line of no length shows a single sample as a dot.
            path += isGap ? "M\(x) \(y)h0" : "L\(x) \(y)"
        }
        let current: String = (self.isCount ? known.reduce(0, +) : values.last ?? nil).map(self.text) ?? "–"
        let scale: String = known.isEmpty ? "no data" : self.isCount ? "" : "highest \(self.text(highest))"
        return """
            <figure><figcaption>\(text: self.title) <b>\(text: current)</b></figcaption>
            <svg viewBox="0 0 900 100" preserveAspectRatio="none" aria-hidden="true"><path d="\(text: path)"/></svg>
            <div class="axis"><span>15 min ago</span><span>\(text: scale)</span><span>now</span></div></figure>
            """
    }
}
