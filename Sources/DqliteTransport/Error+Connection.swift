import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

extension Error {
    /// Why a connection has failed, in the system's words. NIO's descriptions also name its types and functions.
    package var connectionProblem: String {
        let cause = (self as? NIOConnectionError)?.connectionErrors.first?.error ?? self
        return (cause as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(cause)"
    }
}
