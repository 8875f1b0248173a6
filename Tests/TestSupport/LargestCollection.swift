/// Returns the number of elements in the largest collection that a value contains, even privately. It does not follow
/// references to objects.
package func largestCollection(in value: Any) -> Int {
    let mirror = Mirror(reflecting: value)
    guard mirror.displayStyle != .class else { return 0 }
    let isCollection = [.collection, .dictionary, .set].contains(mirror.displayStyle)
    return mirror.children.reduce(isCollection ? mirror.children.count : 0) { max($0, largestCollection(in: $1.value)) }
}
