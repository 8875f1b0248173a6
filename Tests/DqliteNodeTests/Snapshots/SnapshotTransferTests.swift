import DqliteEngine
import DqliteLog
import DqliteRaft
import Foundation
import NIOCore
import NIOPosix
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// Transfers snapshots between a sender and a receiver over a real socket.
@Suite(.exclusive) struct SnapshotTransferTests {
    /// Sends a snapshot over a socket, and returns the snapshot that the receiver has stored.
    private static func transfer(
        _ source: any SnapshotSource, _ metadata: SnapshotMetadata, to directory: DataDirectory
    ) async throws -> SnapshotInstallation {
        let group = MultiThreadedEventLoopGroup.singleton
        let received = group.next().makePromise(of: SnapshotInstallation.self)
        let sent = group.next().makePromise(of: Void.self)
        var settings = SnapshotSettings()
        settings.chunkSize = 10_000
        settings.pause = { _ in .zero }
        let (ofSender, ofReceiver) = (settings, settings)
        let listener = try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let receiver = SnapshotReceiver(
                        directory: directory, settings: ofReceiver, accept: { $1.succeed(()) },
                        completed: { received.completeWith($0.mapError { $0 as any Error }) })
                    try channel.pipeline.syncOperations.addHandler(receiver)
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        _ = try await ClientBootstrap(group: group)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let sender = SnapshotSender(
                        source: source, term: metadata.term, metadata: metadata, settings: ofSender,
                        completed: { sent.completeWith($0.mapError { $0 as any Error }) })
                    try channel.pipeline.syncOperations.addHandler(sender)
                }
            }
            .connect(to: listener.localAddress!).get()
        // Wait for both ends, even if one of them fails.
        let (installation, sending) = await (received.futureResult.result, sent.futureResult.result)
        try await listener.close()
        try sending.get()
        return try installation.get()
    }

    @Test("a follower installs a snapshot of a node that keeps writing, and catches up")
    func transferWhileWriting() async throws {
        let (leader, client) = try SnapshotConsistencyTests.leader(rows: 20)
        let (engine, log) = try (#require(leader.engine), #require(leader.log))
        let copy = try engine.beginRaftSnapshot { _ in }
        let metadata = SnapshotContent.metadata(at: copy.start, term: try #require(log.term(of: copy.start)))
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let source = WritingSource(EngineSnapshotSource(copy)) {
            try client.exec("UPDATE t SET round = round + 1")
            try SnapshotConsistencyTests.checkpoint(leader)
        }
        let installation = try await Self.transfer(source, metadata, to: try #require(follower.directory))
        #expect(installation.newestIntent > metadata.index)
        #expect(try follower.install(installation) == .installed)
        try follower.openEngine()
        try follower.append(from: log)
        try follower.apply()
        try follower.engine?.finishRecovery()
        #expect(try follower.dump("one.db") == engine.dumped("one.db"))
    }

    @Test("the sender learns why the receiver rejected the snapshot")
    func rejection() async throws {
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let directory = try #require(follower.directory)
        let source = FakeSource([.file(name: "a/b", size: 0)])
        let error = await #expect(throws: SnapshotError.self) {
            try await Self.transfer(source, SnapshotContent.metadata(at: LogIndex(9), term: Term(2)), to: directory)
        }
        // The sender gets the receiver's message.
        #expect(error?.code == .peer)
        #expect(error?.message.contains("is not a plain file name") ?? false)
        // The receiver deletes the files after it has responded.
        while FileManager.default.fileExists(atPath: directory.incoming) {
            try await Task.sleep(for: .milliseconds(1))
        }
    }
}

/// A source that calls a closure before every fourth read.
///
/// `@unchecked Sendable`: Only the source calls the closure, and only one thread at a time uses the source.
private final class WritingSource: SnapshotSource, @unchecked Sendable {
    private let source: any SnapshotSource
    private let between: () throws -> Void
    private let calls = Mutex(0)

    init(_ source: any SnapshotSource, between: @escaping () throws -> Void) {
        self.source = source
        self.between = between
    }

    var size: Int { self.source.size }

    func next(maximumSize: Int) throws(SnapshotError) -> SnapshotPiece {
        let isTurn = self.calls.withLock { calls in
            calls += 1
            return calls % 4 == 3
        }
        do {
            if isTurn { try self.between() }
        } catch {
            throw SnapshotError(.engine, "\(error)")
        }
        return try self.source.next(maximumSize: maximumSize)
    }
}

extension EventLoopFuture where Value: Sendable {
    fileprivate var result: Result<Value, any Error> {
        get async {
            do { return .success(try await self.get()) } catch { return .failure(error) }
        }
    }
}
