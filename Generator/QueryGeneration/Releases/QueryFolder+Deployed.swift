#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

extension QueryFolder {
    /// Writes the revision `$2` of the folder `$1` to `$3/folder`, with all SQL files to which its links can lead. An
    /// index of its own leaves the repository unchanged. `git archive` would omit files with `export-ignore`.
    /// In a hook, GIT_DIR would make the folder the top of the working tree.
    private static let checkout = """
        set -e
        unset CDPATH
        [ -n "$GIT_WORK_TREE" ] || unset GIT_DIR
        copy=$(cd -- "$3" && pwd)
        cd -- "$1"
        tree=$(git rev-parse --quiet --verify --end-of-options "$2^{tree}")
        prefix=$(git rev-parse --show-prefix)
        cd "$(git rev-parse --show-toplevel)"
        export GIT_INDEX_FILE="$copy/index"
        git -c core.splitIndex=false read-tree "$tree"
        git ls-files -z -- ":(literal)./$prefix" ':(icase)*.sql' '*.conf' '*_journal.json' >"$copy/files"
        git checkout-index -z --stdin --prefix="$copy/tree/" <"$copy/files"
        ln -s "tree/$prefix" "$copy/folder"
        """

    /// Compares the code of this folder with a deployed release, and prints the findings.
    ///
    /// - Returns: `true` if all findings are accepted.
    package func check(_ release: QueryGeneration, against name: String) throws(FileError) -> Bool {
        let deployed: QueryGeneration = try self.deployed(name)
        let check = ReleaseCheck(release, against: deployed)
        for diagnostic in check.log.list { ErrorOutput.report(diagnostic) }
        ErrorOutput.report(
            "note: checked \(deployed.statements.count) statements and \(deployed.migrations.count) migrations "
                + "of \(name)")
        return !check.log.hasErrors
    }

    /// Generates the code of another folder, or else of a Git revision of this one.
    func deployed(_ name: String) throws(FileError) -> QueryGeneration {
        if FolderListing.isFolder(name) { return try QueryFolder(name).generate(as: name) }
        let parent: String = getenv("TMPDIR").flatMap { $0[0] == 0 ? nil : String(cString: $0) } ?? "/tmp"
        let copy = "\(parent)/dqlite-deployed-\(UInt64.random(in: 0 ... .max))"
        guard mkdir(copy, 0o700) == 0 else { throw FileError("create", copy) }
        defer { _ = Self.run(["rm", "-rf", "--", copy]) }
        guard Self.run(["sh", "-c", Self.checkout, "sh", self.path, name, copy]) else {
            throw FileError(
                "\(name) is neither a folder nor a revision that Git can read; in a shallow clone, fetch it")
        }
        var folder = QueryFolder(copy + "/folder")
        folder.workingFolder = self.path
        return try folder.generate(as: "\(name):\(self.path)")
    }

    private func generate(as name: String) throws(FileError) -> QueryGeneration {
        let reason: String
        do throws(FileError) {
            let result: QueryGeneration = try self.generate()
            // The deployed release runs despite its findings, and only the new one can accept them.
            guard let error = result.diagnostics.first(where: \.isMistake) else { return result }
            reason = error.description
        } catch {
            reason = error.description
        }
        throw FileError("cannot build the deployed release: " + reason.replacing(self.path, with: name))
    }

    /// Runs a program, and returns `true` if it succeeds.
    static func run(_ arguments: [String]) -> Bool {
        let pointers: [UnsafeMutablePointer<CChar>?] = arguments.map { $0.withCString { strdup($0) } }
        defer { for pointer in pointers { free(pointer) } }
        var (child, status): (pid_t, Int32) = (0, -1)
        guard posix_spawnp(&child, arguments[0], nil, nil, pointers + [nil], environ) == 0 else { return false }
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return status == 0
    }
}
