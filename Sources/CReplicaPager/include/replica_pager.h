// Replicates a SQLite database with the stock SQLite library. A VFS captures the pages that transactions write, in
// batches. After consensus has committed a batch, the pager applies it to the database.
//
// A database has two views. Both consist of the database file and a WAL in memory.
//
//   committed   The database file and all frames that consensus has committed. Only `rp_apply` and `rp_apply_batch`
//               change it. Readers never wait.
//   overlay     The committed view and, on top of it, client transactions that are not committed yet. It exists only on
//               the leader and only for one term. When the node loses leadership, the overlay is doomed, which means
//               that all operations on its connections fail.
//
// When a transaction commits on an overlay connection, its pages are captured into the uncut batch, and the transaction
// gets a sequence number. `rp_cut` returns the batch for replication, and `rp_apply_batch` adds it to the committed
// view. Followers use `rp_apply` instead. `rp_backfill_begin`, `_run`, and `_end` copy committed pages into the
// database file. Nothing else changes its pages, and each page that is read from it is compared with its checksum.
//
// Any number of threads may use a database, but only one at a time may use a connection, because connections have no
// mutex. Locks are acquired in the following order, and none is held during a call to one of the `rp_file_calls`. The
// lane belongs to the caller and runs one overlay transaction at a time.
//   lane > apply > overlay > view > connection > checksums
//
// Functions that return `int` return SQLite result codes. Each function lists the codes to expect besides SQLITE_OK.
// SQLITE_MISUSE always means a bug in the calling code. A call that returns it has changed nothing.

#ifndef REPLICA_PAGER_H
#define REPLICA_PAGER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#ifdef __cplusplus
extern "C" {
#endif

struct sqlite3;

/// The page size in bytes. It is the same for all databases and on all replicas.
#define RP_PAGE_SIZE 4096

/// The largest number of pages in a transaction, which is 16 GiB.
#define RP_MAXIMUM_TRANSACTION_PAGES 4194304

/// The approximate memory for a page that is in a spill file, in bytes.
#define RP_SPILLED_PAGE_SIZE 128

/// The extended result code of every operation on an overlay that is doomed or missing. It usually means that this node
/// is not, or is no longer, the leader. The value is SQLITE_IOERR | (40 << 8), as in dqlite.
#define RP_NOT_LEADER 10250

/// The extended result code of a read that would have blocked on the disk, on a connection that must not block (see
/// `rp_connection_set_blocking`). The value is SQLITE_IOERR | (41 << 8).
#define RP_WOULD_BLOCK 10506

/// The extended result code of a read that has found damage, and of all transactions and backfills that begin later.
/// The value is SQLITE_IOERR_DATA. `rp_get_damage` describes the damage.
#define RP_DAMAGED 8202

typedef struct rp_database rp_database;
typedef struct rp_batch rp_batch;

/// The system calls that change the database file. Each behaves like the POSIX function of the same name. `fsync` is
/// called only for the directory, to make the file's directory entry durable. Tests replace these functions to lose,
/// tear, or fail writes.
typedef struct rp_file_calls {
    void *context;
    ssize_t (*pwrite)(void *context, int fd, const void *bytes, size_t count, off_t offset);
    int (*ftruncate)(void *context, int fd, off_t size);
    int (*fdatasync)(void *context, int fd);
    int (*fsync)(void *context, int fd);
} rp_file_calls;

/// Returns the calls that a database uses unless they are replaced.
rp_file_calls rp_system_calls(void);

/// A limit for the total size of the open temporary files of all databases that share this quota.
typedef struct rp_quota rp_quota;

/// Returns a new quota, or NULL if out of memory. Open databases keep references to it, so you can release it after
/// opening them.
/// - limit: The maximum size in bytes. A statement that needs more fails with SQLITE_FULL.
rp_quota *rp_quota_create(int64_t limit);
void rp_quota_release(rp_quota *quota);

/// The source of the disk space for temporary files, and for the spill files of transactions on the overlay. A file
/// reserves its space in steps of 1 MiB. Its first step is free, so that rows can be deleted on a full disk.
typedef struct rp_disk {
    void *context;
    /// Returns a reservation of `size` bytes, or NULL if the disk has no space.
    void *(*reserve)(void *context, int64_t size);
    /// Ends a reservation, or the use of the context.
    void (*release)(void *object);
} rp_disk;

/// Lets the files of a quota reserve their space. Call this at most once, before a database uses the quota.
void rp_quota_set_disk(rp_quota *quota, rp_disk disk);
/// Returns the current size of the files, in bytes.
int64_t rp_quota_used(rp_quota *quota);
/// Returns `true` if a write on this thread has failed because of a quota since the last call.
bool rp_quota_take_hit(void);
/// Returns `true` if a write on this thread has failed because the disk is full since the last call.
bool rp_take_disk_full(void);

typedef struct rp_options {
    /// The maximum number of pages that one transaction may write. A larger transaction fails with SQLITE_FULL. 0 means
    /// 16384 (64 MiB).
    uint32_t maximum_transaction_pages;
    /// The number of pages that a transaction keeps in memory. Further ones go to a spill file next to the database,
    /// until `rp_shed` frees them. 0 means 4096 (16 MiB).
    uint32_t memory_pages;
    /// Replacements for the system calls, or NULL. `rp_open` copies them.
    const rp_file_calls *file_calls;
    /// The quota for temporary files, or NULL for no limit. The database keeps a reference to it.
    rp_quota *quota;
    /// Whether temporary files may exceed the quota by twice the size of this database.
    bool quota_grows;
    /// The schema version (PRAGMA schema_version) of the database while the file does not exist. SQLite recognizes
    /// schema changes by this number. If a database is deleted and created again, use another number.
    uint32_t schema_version;
    /// The log indexes of the last completed checkpoint, and of the newest one that was started.
    uint64_t done, intent;
    /// The digest of the database at `intent`, or 0 to trust the file.
    uint64_t digest;
    /// The path of the file that caches the checksums of the pages, or NULL. It is copied. Without valid checksums in
    /// this file, `rp_open` reads the whole database.
    const char *checksums_path;
    /// A defect that tests plant: wrong checksums and digests are ignored.
    bool skips_verification;
    /// Another one: entries add frames for pages beyond the end of the database.
    bool keeps_pages_beyond_size;
    /// Another one: a page that cannot be read consists of zeros.
    bool ignores_failed_read;
} rp_options;

// MARK: Database

/// Opens a database. If the file does not exist, readers see an empty database, and the first backfill creates the
/// file. The open database holds a lock on the file, so that other SQLite connections get "database is locked".
///
/// After a crash, the file may contain pages from both before and after an interrupted checkpoint. Before you open the
/// first connection, apply all log entries after the last completed checkpoint, up to and including the newest index
/// for which a checkpoint was started. It is harmless to apply entries that the file already contains.
///
/// The database is compared with its digest when it has reached `intent`. A mismatch is no error of that call, so
/// check `rp_get_damage` afterwards.
///
/// Returns SQLITE_BUSY if the file is locked, SQLITE_CANTOPEN, SQLITE_FULL, SQLITE_NOMEM, or a SQLITE_IOERR code.
/// - path: The absolute path of the file. It is copied.
/// - options: NULL for the defaults.
int rp_open(const char *path, const rp_options *options, rp_database **out);

/// Creates an anonymous file in memory, which exists until its descriptor is closed. Returns the descriptor, or -1 if
/// the system cannot create such a file.
int rp_memory_file(void);

/// Closes a database. Returns SQLITE_BUSY if connections or copies are open, or if the caller has not released all
/// batches. In both cases, the database stays open. In the second case, its overlay is doomed.
int rp_close(rp_database *database);

/// The same, but keeps the memory until `rp_close`, so that threads that are late can still ask for the state. A
/// backfill in progress begins no further change, and keeps the file locked until it ends.
int rp_close_file(rp_database *database);

typedef struct rp_statistics {
    uint64_t applied_index;          // log index of the newest entry in the committed view
    uint64_t backfilled_index;       // log index that the last backfill reached; 0 if there was none since rp_open
    uint64_t captured_sequence;      // sequence number of the newest transaction on an overlay
    uint64_t applied_sequence;       // sequence number of the newest overlay transaction that was applied
    uint32_t committed_frames;       // frames of the committed view since its last reset
    uint32_t backfilled_frames;      // those of them that the file contains
    uint32_t overlay_frames;         // frames of the overlay since its last rebuild; 0 without an overlay
    uint32_t retired_frames;         // older frames of both views, which snapshots have kept
    uint32_t pages;                  // size of the committed view
    uint32_t uncut_pages;            // pages in the uncut batch
    uint32_t batches_in_flight;      // batches that were cut but not applied
    uint32_t connections;            // open connections, on all views
    uint32_t spill_files;            // open spill files
    uint64_t table_size;             // approximate bytes of the WAL-indexes, frames, and checksums
    uint64_t page_buffers;           // page images in memory, in all views and batches
    uint64_t rejected_recoveries;    // attempts by SQLite to recover or checkpoint the WAL; 0 in a healthy node
    uint64_t rejected_frame_writes;  // attempts by SQLite to overwrite a captured frame; 0 in a healthy node
} rp_statistics;

/// Reports the memory use of a database and the progress of its views.
void rp_get_statistics(rp_database *database, rp_statistics *out);

/// Returns `true` if the file contains an empty database, which has a single page, no schema, and neither a
/// `user_version` nor an `application_id`. Call this only if the file contains all committed changes.
bool rp_is_blank(rp_database *database);

/// The number of bytes at the start of page 1 that the following functions examine.
#define RP_HEADER_SIZE 112

/// Returns the size of a database in pages, or 0 if the start of its first page is not valid.
uint32_t rp_header_pages(const uint8_t header[RP_HEADER_SIZE]);

/// Returns `true` if the start of page 1 describes an empty database. See `rp_is_blank`.
bool rp_header_is_blank(const uint8_t header[RP_HEADER_SIZE]);

/// Stores the only page of an empty database.
void rp_blank_page(uint8_t page[RP_PAGE_SIZE]);

// MARK: Checksums

/// Returns the checksum of the page with this number: the CRC-32C of the four little-endian CRC-32Cs of its quarters,
/// all with an initial value of zero and without inversion. The checksum of a page of zeros, and that of SQLite's
/// lock-byte page, is 0. 0xfffffffe replaces 0xffffffff.
uint32_t rp_page_checksum(const void *bytes, uint32_t number);

/// Returns the digest of a database from the checksums of all its pages: the sum of mix(count), and of
/// mix(number << 32 | checksum) for each checksum other than 0, with the lowest bit set. The function mix is the
/// finalizer of SplitMix64.
uint64_t rp_digest(const uint32_t *checksums, uint32_t count);
/// Returns what one page adds to the sum of a digest.
uint64_t rp_digest_term(uint32_t pgno, uint32_t checksum);
/// Returns the digest of a database from the sum of the terms of its pages.
uint64_t rp_digest_of_sum(uint64_t sum, uint32_t nPage);

/// Reads a file at `checksums_path`. Stores the number of pages, and the log index of the state that it describes.
/// Returns the checksums, which the caller frees, or NULL if the file is missing or invalid.
uint32_t *rp_checksum_file_read(const char *path, uint64_t *index, uint32_t *count);

/// Returns the digest of the committed view, and stores whether that database is empty (see `rp_is_blank`).
uint64_t rp_committed_digest(rp_database *database, bool *is_blank);

typedef enum rp_damage_kind {
    RP_DAMAGE_NONE = 0,
    RP_DAMAGE_CHECKSUM, // `page` does not match its checksum
    RP_DAMAGE_READ,     // `page` cannot be read, or the file ends before it
    RP_DAMAGE_DIGEST,   // the database does not match `rp_options.digest`
    RP_DAMAGE_OTHER,    // see rp_set_damaged
} rp_damage_kind;

typedef struct rp_damage {
    rp_damage_kind kind;
    uint32_t page;
} rp_damage;

/// Returns the first damage that was found since the database was opened.
rp_damage rp_get_damage(rp_database *database);

/// Treats the database as damaged from now on.
void rp_set_damaged(rp_database *database);

/// Returns the number of pages that the last backfill has left in the file, or 0 if there is no file.
uint32_t rp_stored_pages(rp_database *database);

/// Reads and verifies `count` pages of the file, starting with page `first`, while backfills continue. Pages that an
/// unfinished backfill changes or removes can have any content. Returns RP_DAMAGED.
int rp_read_stored(rp_database *database, uint32_t first, uint32_t count, void *bytes);

/// Returns `true` if the path no longer leads to the open file, because that was removed, renamed, or replaced.
bool rp_is_displaced(rp_database *database);

// MARK: Copies

/// The committed pages of a database, as they were when the copy began. Changes continue, but checkpoints
/// cannot go beyond that state until the copy ends.
typedef struct rp_copy rp_copy;

/// The state of a database when a copy began.
typedef struct rp_copy_state {
    /// The last entry that was applied, or 0 if there was none since `rp_open`.
    uint64_t index;
    uint64_t digest;
    uint32_t pages;
    /// Whether the database has no tables and no settings.
    bool is_blank;
} rp_copy_state;

/// Begins a copy. Returns SQLITE_NOMEM or RP_DAMAGED.
int rp_copy_begin(rp_database *database, rp_copy **out);
/// Returns the state of the database when the copy began.
rp_copy_state rp_copy_get_state(const rp_copy *copy);
/// Reads `count` pages, starting with page `first`. The first page is 1.
int rp_copy_read(const rp_copy *copy, uint32_t first, uint32_t count, void *bytes);
void rp_copy_end(rp_copy *copy);

// MARK: Connections

/// With RP_PRIVATE, each transaction has its own copy of the committed view. It can change that copy in memory, but its
/// COMMIT fails with SQLITE_BUSY.
typedef enum rp_view_kind { RP_COMMITTED = 0, RP_OVERLAY = 1, RP_PRIVATE = 2 } rp_view_kind;

/// Opens a connection to a view. The connection uses extended result codes, never checkpoints, and has no mutex. Its
/// syncs do nothing, because the consensus log makes transactions durable. On the committed view, it is `query_only`.
/// Close it with `sqlite3_close`. Returns RP_NOT_LEADER if there is no overlay, or an error from SQLite.
int rp_connection_open(rp_database *database, rp_view_kind kind, struct sqlite3 **out);

/// Stores the sequence number of the newest transaction in any snapshot that this overlay connection has opened, or of
/// its own last commit if that is newer. Call this after a statement, and release the response only when that
/// transaction is applied. Stores the number but returns RP_NOT_LEADER if the overlay is doomed.
int rp_connection_gate(struct sqlite3 *connection, uint64_t *sequence);

/// Returns `true` if this overlay connection has an open snapshot that lacks a transaction of the overlay.
bool rp_connection_is_outdated(struct sqlite3 *connection);

/// The sequence numbers of the first and the last of some transactions, or zeros if there are none.
typedef struct rp_commits {
    uint64_t first, last;
} rp_commits;

/// Returns the transactions that this connection has added to the overlay since the last call. A transaction that has
/// changed no page adds nothing, and neither does one that ends after the overlay is doomed.
rp_commits rp_connection_take_commits(struct sqlite3 *connection);

/// Returns `true` if, since the last call, a statement of this overlay connection failed with SQLITE_FULL because its
/// transaction exceeded `maximum_transaction_pages`.
bool rp_connection_take_limit_hit(struct sqlite3 *connection);

/// Sets whether reads of this connection may block on the disk. By default, they may. If `may_block` is `false`, a
/// statement fails when it needs a page that is not in the operating system's page cache. In that case, allow blocking,
/// and run the statement again on a thread that may block. If the system cannot tell whether a read would block, this
/// setting has no effect.
///
/// In a write transaction and on a private copy, the error is SQLITE_TOOBIG, which leaves the transaction open. Only
/// statements that read may run there without blocking, because SQLite cannot always undo a part of a write.
void rp_connection_set_blocking(struct sqlite3 *connection, bool may_block);

/// Limits how many more pages this connection may read while blocking is not allowed. If a statement needs more
/// pages, it fails as if the next read would have blocked. SQLite can read any number of pages in one instruction,
/// because a value can occupy many pages. Pages in SQLite's cache do not count. By default, there is no limit.
void rp_connection_limit_reads(struct sqlite3 *connection, uint32_t pages);

/// Returns `true` if, since the last call, a read of this connection failed because it would have blocked. Call this
/// after any error, because the result code is not always RP_WOULD_BLOCK. If SQLite cannot read page 1 while it
/// prepares a statement, it uses its old schema and may report "no such table" (see schemaIsValid() in prepare.c).
///
/// If the connection is on the overlay and may block, this returns `true` after a read that had to wait.
bool rp_connection_take_would_block(struct sqlite3 *connection);

/// Returns the error of this connection's last failed read since the last call, or SQLITE_OK. A statement can succeed
/// after such a read: an integrity check reports the page in a row, as if the database were malformed.
int rp_connection_take_failed_read(struct sqlite3 *connection);

/// Records the number of each page that this connection reads from now on, as long as `pages` has space. Pages in
/// SQLite's cache do not count, and numbers can repeat. Pass NULL to stop. Returns the number of reads since the last
/// call, which can exceed the capacity.
uint64_t rp_connection_record_reads(struct sqlite3 *connection, uint32_t *pages, uint32_t capacity);

/// Returns the time of SQLite's clock, in milliseconds since 1970.
int64_t rp_system_time(void);

/// Sets the time that statements see on the calling thread, in milliseconds since 1970. With 0, they see the clock.
void rp_fix_time(int64_t milliseconds);

/// Returns how often statements have asked for the time on the calling thread.
uint64_t rp_clock_reads(void);

// MARK: Overlay and batches

/// Creates an overlay on the current committed view. First apply all entries up to and including the first entry of the
/// leader's own term. Returns SQLITE_MISUSE if there is an overlay already, SQLITE_NOMEM, or SQLITE_FULL.
int rp_overlay_begin(rp_database *database, uint64_t term);

/// Dooms the overlay after leadership is lost. Every later operation on its connections fails with RP_NOT_LEADER. Its
/// captured pages are freed at once, and the rest when the last connection closes. Batches that the caller holds stay
/// valid. Does nothing if there is no overlay.
void rp_overlay_doom(rp_database *database);

/// Rebuilds the overlay's WAL from the pages that the database file lacks. This frees frames that are checkpointed or
/// superseded. Open snapshots continue. Call this right after a commit, because it returns SQLITE_BUSY if a snapshot
/// contains the newest transaction, or is older than the last rebuild. Also returns SQLITE_NOMEM or SQLITE_FULL. After
/// these errors, the overlay is unchanged. Returns RP_NOT_LEADER if there is no overlay.
int rp_overlay_rebuild(rp_database *database);

/// Returns the number of pages in the uncut batch. If this number exceeds the caller's limit, the lane must not run
/// more transactions until the next cut.
uint32_t rp_uncut_pages(rp_database *database);

/// Returns `true` if there is an overlay. The overlay can disappear without a call to `rp_overlay_doom`, because it
/// dooms itself if it runs out of memory while it captures a transaction.
bool rp_has_overlay(rp_database *database);

/// Returns the uncut batch, which holds the newest image of each page written since the last cut, or NULL if nothing
/// was written. The batch is in flight until it is applied or the overlay is doomed. Release it with
/// `rp_batch_release`.
rp_batch *rp_cut(rp_database *database);

typedef struct rp_page_image {
    uint32_t number;   // the first page is 1
    const void *bytes; // RP_PAGE_SIZE bytes
} rp_page_image;

/// Returns the number of pages in the batch.
uint32_t rp_batch_count(const rp_batch *batch);
/// Returns the number of the page at `position`. The numbers of a batch that was cut ascend, without duplicates.
uint32_t rp_batch_number(const rp_batch *batch, uint32_t position);
/// Copies the page at `position`, which may wait for the disk. Returns SQLITE_IOERR_READ.
int rp_batch_read(const rp_batch *batch, uint32_t position, void *bytes);
/// Returns the size of the database after the batch, in pages.
uint32_t rp_batch_commit_size(const rp_batch *batch);
/// Returns the sequence number of the last transaction in the batch.
uint64_t rp_batch_last_sequence(const rp_batch *batch);
/// Returns the number of transactions in the batch.
uint32_t rp_batch_transactions(const rp_batch *batch);
/// Returns the term of the batch's overlay. Do not propose the batch in any other term.
uint64_t rp_batch_term(const rp_batch *batch);
void rp_batch_release(rp_batch *batch);

// MARK: Apply

/// Returns an empty batch for a transaction that arrives in parts, or NULL if out of memory. It has no effect until
/// `rp_apply_batch`. Release it with `rp_batch_release`.
rp_batch *rp_batch_begin(rp_database *database);

/// Copies pages into such a batch. The size of the database is taken from page 1, as in `rp_apply`. Returns
/// SQLITE_CORRUPT, SQLITE_NOMEM, SQLITE_FULL, or a SQLITE_IOERR code. After an error, the batch is unchanged.
/// - may_spill: If `false`, the pages stay in memory even if the batch has more than `rp_options.memory_pages`.
int rp_batch_add(rp_batch *batch, uint32_t count, const rp_page_image *pages, bool may_spill);

/// Applies a batch of this database to the committed view, without copying its pages. Apply batches in flight in the
/// order in which they were cut. After the overlay is doomed, its batches may be applied like any other entry. Readers
/// see either the whole batch or none of it. Returns SQLITE_MISUSE if the order or the index is wrong, SQLITE_NOMEM, or
/// SQLITE_FULL if the WAL has no room before the next backfill and reset. The overlay leaves room for its own batches.
/// After these errors, the committed view is unchanged.
/// - index: The index of the log entry. It must be greater than the index of every entry applied before.
int rp_apply_batch(rp_database *database, rp_batch *batch, uint64_t index);

/// Applies a log entry that another node proposed, or that this node proposed before a restart. Copies its pages. There
/// must be no overlay. This works without a connection, and even if the database file is damaged. Returns the same
/// codes as `rp_apply_batch`, or SQLITE_CORRUPT if the entry is invalid.
/// - commit_size: The size of the database after the entry, in pages. If it is 0, the size is taken from bytes 28-31 of
///   page 1, as in dqlite; an entry without page 1 does not change the size.
int rp_apply(
    rp_database *database, uint64_t index, uint32_t count, const rp_page_image *pages, uint32_t commit_size);

// MARK: Checkpoint
//
//     if (rp_backfill_begin(database, durable, &index) == SQLITE_OK) {
//         make the intent record {index, rp_backfill_digest(database)} durable
//         rc = rp_backfill_run(database);
//         if (rc == SQLITE_OK) make the done record {index} durable
//         rp_backfill_end(database, rc == SQLITE_OK);
//     }

/// Begins a backfill, which copies committed pages into the database file. It goes as far as the open snapshots of both
/// views allow, but not beyond `limit`, which must be the newest index that is durable in the log of *this* node.
/// Stores the index that the backfill will reach. Returns SQLITE_DONE if there is nothing to copy, RP_DAMAGED, or
/// SQLITE_MISUSE if a backfill is in progress.
int rp_backfill_begin(rp_database *database, uint64_t limit, uint64_t *index);

/// Returns the digest of the database at the index that the backfill in progress will reach.
uint64_t rp_backfill_digest(rp_database *database);

/// Spares `rp_backfill_run` the sync of the directory, if the file exists. Call this during a backfill, and only if the
/// directory has been synced since the file got its name.
void rp_backfill_trust_directory(rp_database *database);

/// Writes the pages and syncs the file. It holds no lock, so all other operations continue. Returns SQLITE_FULL if the
/// disk is full, SQLITE_IOERR_WRITE, SQLITE_IOERR_TRUNCATE, SQLITE_CANTOPEN, or SQLITE_NOMEM; a later backfill may
/// succeed. After SQLITE_IOERR_FSYNC or SQLITE_IOERR_DIR_FSYNC, the content of the file is unknown, so never try again.
/// Returns SQLITE_ABORT after `rp_close_file`.
int rp_backfill_run(rp_database *database);

/// Frees the images that the backfill in progress would not write, because newer ones supersede them. No later backfill
/// ends before its index. Returns the number of pages that it would write over others in the file. The backfill can
/// then run, or end without running.
uint32_t rp_backfill_thin(rp_database *database);

/// Ends the backfill. If `completed` is `true`, new readers use the file for the pages that the backfill has copied.
void rp_backfill_end(rp_database *database, bool completed);

/// Removes the frames that the file contains from the WAL of the committed view, if they are at least half of it. Open
/// snapshots continue, and keep the old frames until a call after their end. Returns SQLITE_BUSY during a backfill or
/// if a snapshot is older than the last reset, or SQLITE_NOMEM.
int rp_reset(rp_database *database);

/// Frees the buffers of pages that are in the database file, even if snapshots still need their frames. Readers then
/// read these pages from the file. About 24 bytes per frame remain in memory until a reset.
void rp_shed(rp_database *database);

#ifdef __cplusplus
}
#endif

#endif
