/// The parts of the console's page that never change: its style, and the script that replaces its content.
enum ConsoleDocument {
    /// Only the script with this mark may run.
    private static let nonce: String = (0..<2).map { _ in String(UInt64.random(in: 0...UInt64.max)) }.joined()

    /// Forbids everything that the page does not need, such as anything from another address.
    static let policy =
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'nonce-\(nonce)'; connect-src 'self'; "
        + "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

    static func around(_ content: HTML) -> HTML {
        """
        <!doctype html>
        <html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
        <title>dqlite console</title><link rel="icon" href="data:,"><style>\(self.style)</style>
        <p id="stale" role="alert" hidden>“dqlite console” does not respond, so this page is out of date.</p>
        <main>\(content)</main>
        <script nonce="\(text: self.nonce)">\(self.script)</script></html>
        """
    }

    /// The page stays as it is while its reader selects text, and keeps the positions of scrolled tables.
    private static let script: HTML = """
        async function refresh() {
          let main = null;
          try {
            const response = await fetch(location.href, { signal: AbortSignal.timeout(5000) });
            main = new DOMParser().parseFromString(await response.text(), "text/html").querySelector("main");
          } catch {}
          document.getElementById("stale").hidden = main !== null;
          if (main && getSelection().isCollapsed) {
            const offsets = [...document.querySelectorAll(".table")].map(table => [table.id, table.scrollLeft]);
            document.querySelector("main").replaceWith(main);
            for (const [id, offset] of offsets) document.getElementById(id)?.scrollTo(offset, 0);
          }
          setTimeout(refresh, 1500);
        }
        setTimeout(refresh, 1500);
        """

    private static let style: HTML = """
        :root { color-scheme: light dark; --back: #fafaf8; --card: #fff; --text: #1d2228; --soft: #5c6670;
          --line: #dfe2e5; --plot: #2563a8; --good: #1a7337; --notice: #8a5a00; --bad: #b42318; }
        @media (prefers-color-scheme: dark) { :root { --back: #14171b; --card: #1c2026; --text: #e4e7ea;
          --soft: #9aa4ae; --line: #313842; --plot: #79b2f0; --good: #63c984; --notice: #e5b454; --bad: #ff8b80; } }
        body { margin: 0; background: var(--back); color: var(--text); font: 15px/1.45 system-ui, sans-serif; }
        main { max-width: 72rem; margin: auto; padding: 1.5rem 1rem 3rem; overflow-wrap: anywhere; }
        h1 { margin: 0; font-size: 1.6rem; } h2 { margin: 1.8rem 0 .5rem; font-size: 1.05rem; }
        p { margin: .3rem 0; } .soft, th, figcaption, .axis { color: var(--soft); }
        .good { color: var(--good); } .notice { color: var(--notice); } .bad { color: var(--bad); }
        .good::before { content: "✓ "; } .notice::before { content: "! "; } .bad::before { content: "✕ "; }
        #stale { position: sticky; top: 0; margin: 0; padding: .6rem 1rem;
          background: var(--text); color: var(--back); }
        .table, figure, ul { margin: 0; background: var(--card); border: 1px solid var(--line); border-radius: 6px; }
        ul { padding: .3rem 1rem .3rem 1.8rem; } li { margin: .3rem 0; }
        .table { overflow-x: auto; }
        table { width: 100%; border-collapse: collapse; font-variant-numeric: tabular-nums; }
        th, td { padding: .4rem .7rem; text-align: left; vertical-align: top; white-space: nowrap; }
        th { font-size: .75rem; letter-spacing: .04em; } td { border-top: 1px solid var(--line); }
        td.long { min-width: 16rem; white-space: normal; }
        .plots { display: grid; gap: .7rem; grid-template-columns: repeat(auto-fill, minmax(min(18rem, 100%), 1fr)); }
        figure { padding: .6rem .8rem; } figcaption, .axis { display: flex; justify-content: space-between; gap: 1rem; }
        figcaption b { color: var(--text); } .axis { font-size: .75rem; }
        svg { display: block; width: 100%; height: 4rem; margin-top: .4rem; overflow: visible;
          border-bottom: 1px solid var(--line); }
        path { fill: none; stroke: var(--plot); stroke-width: 2; stroke-linecap: round; stroke-linejoin: round;
          vector-effect: non-scaling-stroke; }
        """
}
