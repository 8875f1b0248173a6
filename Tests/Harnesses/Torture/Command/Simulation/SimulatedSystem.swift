import Foundation

/// The controls of the library in `Tests/Harnesses/SimulatedSystem`, which must be preloaded.
enum SimulatedSystem {
    private static func function<Function>(_ name: String) -> Function {
        guard let address = dlsym(dlopen(nil, RTLD_NOW), name) else {
            fatalError("the simulated system is not loaded; use scripts/simulate-programs")
        }
        return unsafeBitCast(address, to: Function.self)
    }

    /// Returns the offset of a text. Foundation takes a hundred times as long, and Swift does not import `memmem`.
    static func find(_ text: String, in data: Data) -> Int? {
        let search: @convention(c) (UnsafeRawPointer?, Int, UnsafePointer<CChar>, Int) -> UnsafeRawPointer? =
            Self.function("memmem")
        return data.withUnsafeBytes { bytes in
            search(bytes.baseAddress, bytes.count, text, text.utf8.count).map { $0 - bytes.baseAddress! }
        }
    }

    private static func nanoseconds(_ duration: Duration) -> Int64 { Int64(duration / .nanoseconds(1)) }

    /// A number that depends on every switch between threads so far.
    static var digest: UInt64 { (Self.function("simulated_digest") as @convention(c) () -> UInt64)() }

    /// Chooses the machine for the next process that this thread starts.
    static func use(_ machine: Int, disk: String) {
        (Self.function("simulated_use_machine") as @convention(c) (CInt, UnsafePointer<CChar>) -> Void)(
            CInt(machine), disk)
    }

    /// Sets the monotonic clock of a machine that has no process. It then gains `drift` seconds in each second.
    static func setClock(of machine: Int, aheadBy offset: Duration, drift: Double) {
        let call: @convention(c) (CInt, Int64, Int64) -> Void = Self.function("simulated_set_clock")
        call(CInt(machine), Self.nanoseconds(offset), Int64(drift * 1e6))
    }

    /// Lets the time of day of a machine jump, so that it is ahead of the true one by `offset`.
    static func setTimeOfDay(of machine: Int, aheadBy offset: Duration) {
        let call: @convention(c) (CInt, Int64) -> Void = Self.function("simulated_set_time_of_day")
        call(CInt(machine), offset.components.seconds * 1_000_000_000)
    }

    /// How far the monotonic clock of this process is ahead of the true time. It is zero outside of a simulation.
    static var clockError: Duration { .nanoseconds(Self.readClockError?() ?? 0) }

    private static let readClockError = dlsym(dlopen(nil, RTLD_NOW), "simulated_clock_error").map {
        unsafeBitCast($0, to: (@Sendable @convention(c) () -> Int64).self)
    }

    /// Kills the process of a machine, without closing its connections.
    static func turnOff(_ machine: Int) {
        (Self.function("simulated_turn_off") as @convention(c) (CInt) -> Void)(CInt(machine))
    }

    static func setLink(from: Int, to: Int, isCut: Bool, delay: Duration) {
        let call: @convention(c) (CInt, CInt, Bool, Int64) -> Void = Self.function("simulated_set_link")
        call(CInt(from), CInt(to), isCut, Self.nanoseconds(delay))
    }

    static func resetConnections(_ one: Int, _ other: Int) {
        (Self.function("simulated_reset_connections") as @convention(c) (CInt, CInt) -> Void)(CInt(one), CInt(other))
    }

    /// Pauses a process at the given change of a file's name from now, or never if `count` is 0.
    ///
    /// - Returns: The number of changes that were left.
    @discardableResult
    static func pause(_ machine: Int, atName count: Int) -> Int {
        let call: @convention(c) (CInt, CInt) -> CInt = Self.function("simulated_pause_at_name")
        return Int(call(CInt(machine), CInt(count)))
    }

    /// Leaves so many bytes free on a disk, or any number if `space` is `nil`.
    static func limitDisk(of machine: Int, toFree space: Int?) {
        (Self.function("simulated_limit_disk") as @convention(c) (CInt, Int64) -> Void)(
            CInt(machine), Int64(space ?? -1))
    }

    static func slowDisk(of machine: Int, syncTime: Duration, hangingFor hang: Duration = .zero) {
        let call: @convention(c) (CInt, Int64, Int64) -> Void = Self.function("simulated_slow_disk")
        call(CInt(machine), Self.nanoseconds(syncTime), Self.nanoseconds(hang))
    }

    /// The calls of a disk that can fail.
    enum Call: CInt, CaseIterable { case read, write, sync, copyOnWrite }

    /// Lets one in so many calls fail, or none if `count` is 0.
    ///
    /// - Returns: The number of such calls that have failed so far.
    @discardableResult
    static func fail(_ call: Call, of machine: Int, oneIn count: Int) -> Int {
        let fail: @convention(c) (CInt, CInt, CInt) -> CInt = Self.function("simulated_fail_disk")
        return Int(fail(CInt(machine), call.rawValue, CInt(count)))
    }

    /// Returns the number of reads, writes, and syncs that have failed so far, except for lack of space.
    static func diskErrors(of machine: Int) -> Int { Int(Self.readDiskErrors(CInt(machine))) }

    private static let readDiskErrors: @Sendable @convention(c) (CInt) -> CInt = Self.function("simulated_disk_errors")

    /// Takes back each change of a name that is not durable with a chance, and makes the others durable.
    ///
    /// - Returns: The number of changes that were taken back.
    @discardableResult
    static func takeBackNames(of machine: Int, percent: Int) -> Int {
        let call: @convention(c) (CInt, CInt) -> CInt = Self.function("simulated_take_back_names")
        return Int(call(CInt(machine), CInt(percent)))
    }

    static func hasDurableName(_ path: String, on machine: Int) -> Bool {
        let call: @convention(c) (CInt, UnsafePointer<CChar>) -> Bool = Self.function("simulated_has_durable_name")
        return call(CInt(machine), path)
    }
}
