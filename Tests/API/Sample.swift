// scripts/check-api tests itself with this module. It compares the module with and without CHANGED, and must report
// exactly the errors in the comments.

@_exported import SamplePart

#if CHANGED
    // error: Func removed() has been removed
    // error: Func removedAlias() has been removed
    // error: Func retyped(_:) has parameter 0 type change
    public func retyped(_ value: String) {}
    // error: Func relabeled(old:) has been renamed
    public func relabeled(new: Int) {}
    // error: Func defaulted(_:) has removed default argument
    public func defaulted(_ value: Int) {}
    // error: Func throwing() is now throwing
    public func throwing() throws {}
    // error: Func suspending()
    public func suspending() async {}
    // error: Func typedError()
    public func typedError() throws {}
    // error: Func hidden() has been removed
    package func hidden() {}
    // error: Func withdrawn()
    @available(*, unavailable) public func withdrawn() {}

    // error: Struct Point has removed conformance to Equatable
    public struct Point {
        // error: Accessor Point.x.Set() has been removed
        public private(set) var x = 0
        public var addedProperty = 0
    }

    public enum Color {
        // error: EnumElement Color.green has been added as a new enum case
        case red, green
    }

    public protocol Shape {
        // error: Func Shape.area() has been added as a protocol requirement
        func area() -> Int
        // error: Func Shape.scaled(by:) has been added as a protocol requirement
        func scaled(by factor: Int)
        func withDefault() -> Int
        var propertyWithDefault: Int { get }
    }

    extension Shape {
        public func scaled(by factor: Double) {}
        public func withDefault() -> Int { 0 }
        public var propertyWithDefault: Int { 0 }
    }

    public func addedFunction() {}
    public enum AddedEnum { case one }
    @available(*, deprecated) public func nowDeprecated() {}
    package enum Private { case one, two }

    // The other declarations have moved to SamplePart.swift.
    // error: Func Moved.removed() has been removed
    // error: Func Moved.retyped(_:) has parameter 0 type change
    // error: Func Moved.suspending()
    // error: Func MovedProtocol.lostDefault()
    extension Moved {
        public func left(_ other: Moved, _ failure: Failure) {}
    }
#else
    public func removed() {}
    @available(*, deprecated) public func removedAlias() {}
    public func retyped(_ value: Int) {}
    public func relabeled(old: Int) {}
    public func defaulted(_ value: Int = 0) {}
    public func throwing() {}
    public func suspending() {}
    public func typedError() throws(Failure) {}
    public func hidden() {}
    public func withdrawn() {}
    public struct Point: Equatable { public var x = 0 }
    public enum Color { case red }
    public protocol Shape {}
    public func nowDeprecated() {}
    package enum Private { case one }
    package func removedFromPackage() {}
    public struct Moved {
        public func kept(_ other: Moved) {}
        public func removed() {}
        public func retyped(_ value: Int) {}
        public func suspending() {}
        public func left(_ other: Moved, _ failure: Failure) {}
    }
    public protocol MovedProtocol { func lostDefault() }
    extension MovedProtocol {
        public func lostDefault() {}
    }
#endif

public struct Failure: Error {}
