// The module of Sample.swift exports this one. Declarations that move here must still be compared.

#if CHANGED
    public struct Moved {
        public func kept(_ other: Moved) {}
        public func retyped(_ value: String) {}
        public func suspending() async {}
    }

    public protocol MovedProtocol { func lostDefault() }
#endif
