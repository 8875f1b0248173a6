#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The size of the stack of a thread that runs SQL, in bytes (rule 41). SQLite 3.54 uses up to 75 MB for the SELECTs of
/// views, and 125 MB for 2,000 generated columns that depend on each other.
package let stackSizeForSQL: Int = 256 << 20

/// Runs `body` on a new thread, which ends when `body` returns.
///
/// - Parameter stackSize: The size of the thread's stack, in bytes. The system provides memory only for the part that
///   the thread uses.
/// - Returns: `false` if the system could not create a thread.
package func startThread(stackSize: Int = 8 << 20, _ body: @escaping @Sendable () -> Void) -> Bool {
    final class Body {
        let call: @Sendable () -> Void
        init(_ call: @escaping @Sendable () -> Void) { self.call = call }
    }
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_setdetachstate(&attributes, CInt(PTHREAD_CREATE_DETACHED))
    // Some systems give threads far less than the main thread's 8 MiB by default.
    pthread_attr_setstacksize(&attributes, stackSize)
    let context = Unmanaged.passRetained(Body(body))
    #if canImport(Glibc)
        var thread = pthread_t()
    #else
        var thread: pthread_t?
    #endif
    let code = pthread_create(
        &thread, &attributes,
        { context in
            // The type of the argument is optional on Linux, but not on Darwin.
            let context: UnsafeMutableRawPointer? = context
            Unmanaged<Body>.fromOpaque(context!).takeRetainedValue().call()
            return nil
        }, context.toOpaque())
    if code != 0 { context.release() }
    return code == 0
}

/// Returns the size of the stack of a thread that asks for none, such as an event loop, in bytes.
package func defaultStackSize() -> Int {
    var (attributes, size) = (pthread_attr_t(), 0)
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_getstacksize(&attributes, &size)
    return size
}
