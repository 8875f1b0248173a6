/// Runs a target on one input. If the target finds a defect, the process ends, so that libFuzzer reports it and keeps
/// the input.
func run(
    _ data: UnsafePointer<UInt8>?, _ size: Int, _ target: (UnsafeRawBufferPointer) throws -> Void
) -> CInt {
    do {
        try target(UnsafeRawBufferPointer(start: data, count: size))
    } catch {
        fatalError("\(error)")
    }
    return 0
}
