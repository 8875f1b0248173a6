import DqliteRaft
import LogSimulation
import TestSupport

/// The contents of a database file and of the file with its checksums, as far as they exist.
struct StoredDatabase {
    var database: [UInt8]?
    var checksums: [UInt8]?
}

/// Damage to the files of databases.
extension Cluster {
    func damageDatabase(_ name: String, of host: Host, _ damage: FileDamage, older: StoredDatabase) {
        guard self.plan.usesEngine else {
            // The model has no checksums, so it only imitates a node that finds damage.
            self.count(damage, to: "the model", kind: "models", on: host)
            (host.isDamaged, host.hasDamagedModel) = (true, true)
            host.node?.findDamageOfModel()
            return
        }
        let (directory, current) = (host.directory, host.stored(name))
        let (file, checksums) = (directory.database(name), directory.checksums(name))
        if damage != .swapped, self.random.once(in: 3) {
            // This file is only a cache, so damage to it must not raise an alarm.
            self.count(damage, to: "the checksums of \(name)", kind: "checksum files", on: host)
            if damage == .unreadable { return directory.makeUnreadable(checksums) }
            let content = self.content(after: damage, current.checksums, older: older.checksums)
            return directory.overwrite(checksums, with: content)
        }
        guard current.database != nil else { return }
        self.count(damage, to: "the file \(name)", kind: "database files", on: host)
        host.isDamaged = true
        var content = self.content(after: damage, current.database, older: older.database)
        switch damage {
        case .unreadable:
            host.unreadableDatabases.insert(name)
            return directory.makeUnreadable(file)
        case .swapped where self.random.once(in: 2): content = self.random.pick(self.hosts).stored(name).database
        case .swapped:
            content = current.checksums
            directory.overwrite(checksums, with: current.database)
        // A backup contains both files.
        case .older where self.random.once(in: 2): directory.overwrite(checksums, with: older.checksums)
        default: break
        }
        host.files.disk.overwrite(name, with: content)
        directory.overwrite(file, with: content)
    }

    private func content(after damage: FileDamage, _ bytes: [UInt8]?, older: [UInt8]?) -> [UInt8]? {
        switch damage {
        case .changed, .shortened: bytes.map { self.spoiled($0, damage) }
        case .older: older
        case .deleted: nil
        case .swapped, .unreadable: bytes
        }
    }
}

extension Host {
    func stored(_ name: String) -> StoredDatabase {
        StoredDatabase(
            database: self.files.disk.files[name], checksums: self.directory.content(of: self.directory.checksums(name))
        )
    }
}

extension Node {
    /// Finds the damage of a model database after a delay, like a scan.
    func findDamageOfModel() {
        guard self.host.hasDamagedModel else { return }
        self.after(.zero...(.seconds(1))) { self.foundDamage("the model is damaged") }
    }
}
