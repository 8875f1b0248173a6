// Declarations that the files of this target share. Names from SQLite's wal.c keep their spelling: mxFrame, nPage,
// nBackfill, aReadMark.

#ifndef REPLICA_PAGER_INTERNAL_H
#define REPLICA_PAGER_INTERNAL_H

#include <pthread.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "replica_pager.h"

#if SQLITE_VERSION_NUMBER < 3040000
#error "SQLite 3.40 or later is required"
#endif

// Defects that scripts/test-pager builds in, one at a time, to check that the tests find them. In a normal build,
// RP_DEFECT is DEFECT_NONE, and the compiler removes the code of all defects.
#define DEFECT_NONE 0
#define DEFECT_COMMITTED_MARKS_IGNORED 1
#define DEFECT_OVERLAY_MARKS_IGNORED 2
#define DEFECT_CAPTURE_MISSES_FRAME 3
#define DEFECT_GATE_MISSES_UNCAPTURED 4
#define DEFECT_BACKFILL_PAST_LIMIT 5
#define DEFECT_CHANGE_COUNTER_RESET 6
#define DEFECT_SHED_PAST_BACKFILL 7
#define DEFECT_FREES_UNDER_SNAPSHOTS 8
#define DEFECT_REUSES_HALF_UNDER_SNAPSHOTS 9
#ifndef RP_DEFECT
#define RP_DEFECT DEFECT_NONE
#endif
// Microseconds to wait between the end of a transaction and its capture. Tests use this to provoke the race that
// `rp_snapshot_open` allows for.
#ifndef RP_CAPTURE_DELAY
#define RP_CAPTURE_DELAY 0
#endif

// Ends the process instead of accessing memory out of bounds, in release builds too. No input can cause this.
#define RP_REQUIRE(condition) ((condition) ? (void)0 : rp_fail(#condition, __FILE__, __LINE__))
_Noreturn void rp_fail(const char *condition, const char *file, int line);

#define LOCK_BYTE_PAGE (0x40000000 / RP_PAGE_SIZE + 1) // SQLite never stores data in this page

static inline uint32_t get4byte(const uint8_t *p) {
    return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

static inline void put4byte(uint8_t *p, uint32_t v) {
    p[0] = (uint8_t)(v >> 24);
    p[1] = (uint8_t)(v >> 16);
    p[2] = (uint8_t)(v >> 8);
    p[3] = (uint8_t)v;
}

// MARK: page.c

// A file without a name that holds the pages of one large transaction. It is never synced, because the log makes
// transactions durable. It is closed with its last page.
typedef struct rp_spill rp_spill;

// A page image with a reference count. Views and batches share images; a shared image never changes.
typedef struct rp_page {
    atomic_uint references;
    uint32_t slot; // the position in the spill file, starting at 1, or 0 if the page is in `bytes`
    union {
        atomic_ullong *live; // the database's count of page images in memory
        rp_spill *spill;
    };
    uint32_t checksum; // only in a spill file
    _Alignas(8) uint8_t bytes[];
} rp_page;

rp_page *rp_page_create(atomic_ullong *live); // with one reference and undefined bytes; NULL if out of memory
// Writes `count` consecutive images to a spill file, which is created if *spill is NULL. Creates all pages or none.
int rp_page_spill(rp_database *database, rp_spill **spill, const uint8_t *bytes, uint32_t count, rp_page **pages);
// Reserves the space for one more page of a transaction, and creates the file if *spill is NULL.
int rp_spill_reserve(rp_database *database, rp_spill **spill);
// Gives up the space that a file has reserved and not used. `spill` may be NULL.
void rp_spill_finish(rp_spill *spill);
void rp_spill_release(rp_spill *spill); // `spill` may be NULL
int rp_page_read(const rp_page *page, void *bytes);
uint32_t rp_image_checksum(const rp_page *page, uint32_t pgno); // never reads a spill file
int rp_page_write(rp_page *page, const void *bytes); // the page must not be shared
rp_page *rp_page_retain(rp_page *page);
void rp_page_release(rp_page *page); // `page` may be NULL
bool rp_page_is_shared(const rp_page *page);

// MARK: wal_index.c

// SQLite's wal.c defines the layout of the WAL-index: https://sqlite.org/walformat.html#the_wal_index_file_format
typedef struct WalIndexHdr {
    uint32_t iVersion;
    uint32_t unused;
    uint32_t iChange;
    uint8_t isInit;
    uint8_t bigEndCksum;
    uint16_t szPage;
    uint32_t mxFrame;
    uint32_t nPage;
    uint32_t aFrameCksum[2];
    uint32_t aSalt[2];
    uint32_t aCksum[2];
} WalIndexHdr;

#define WAL_NREADER 5
typedef struct WalCkptInfo {
    uint32_t nBackfill;
    uint32_t aReadMark[WAL_NREADER];
    uint8_t aLock[SQLITE_SHM_NLOCK];
    uint32_t nBackfillAttempted;
    uint32_t notUsed0;
} WalCkptInfo;

#define WAL_WRITE_LOCK 0
#define WAL_CKPT_LOCK 1
#define WAL_RECOVER_LOCK 2
#define WAL_READ_LOCK(I) (3 + (I))
#define WALINDEX_PGSZ 32768
#define HASHTABLE_NPAGE 4096     // frames per region
#define HASHTABLE_NPAGE_ONE 4062 // frames in the first region, which also has the header

// The maximum number of frames in a half of a WAL, which is enough for two of the largest transactions. Because of this
// limit, the tables of regions have a fixed size and never move, so readers need no lock.
#define HALF_REGIONS (2 * RP_MAXIMUM_TRANSACTION_PAGES / HASHTABLE_NPAGE + 64)
#define MAXIMUM_FRAMES ((uint32_t)(HALF_REGIONS - 1) * HASHTABLE_NPAGE)
#define MAXIMUM_REGIONS (2 * HALF_REGIONS)
// The frames of the second half follow this number, which is the last one of a region and belongs to no frame.
#define SECOND_BASE (MAXIMUM_FRAMES + HASHTABLE_NPAGE_ONE)

#define GROUP_REGIONS 64
#define REGION_GROUPS ((MAXIMUM_REGIONS + GROUP_REGIONS - 1) / GROUP_REGIONS)

// The table of regions has two levels, because a node keeps thousands of small ones.
typedef struct rp_wal_index {
    _Atomic(void *) groups[REGION_GROUPS]; // each is NULL, or has GROUP_REGIONS atomic pointers
    uint8_t *first;                        // region 0, which has the header
    atomic_uint size;                      // of all groups and regions, in bytes
} rp_wal_index;

int rp_wal_index_init(rp_wal_index *index); // allocates the first region
void rp_wal_index_destroy(rp_wal_index *index);
uint8_t *rp_wal_index_region(rp_wal_index *index, int number, bool extend); // NULL if missing or out of memory
int rp_wal_index_reserve(rp_wal_index *index, uint32_t first, uint32_t last);
void rp_wal_index_append(rp_wal_index *index, uint32_t frame, uint32_t pgno); // call rp_wal_index_reserve first
// Returns the newest frame of a page that is above `after` and at most `last`, or 0. A snapshot must contain them.
uint32_t rp_wal_index_find(rp_wal_index *index, uint32_t pgno, uint32_t after, uint32_t last);
WalIndexHdr rp_wal_index_header(rp_wal_index *index); // call this only while nothing can write the header
uint32_t rp_wal_index_mxFrame(rp_wal_index *index);
uint32_t rp_wal_index_nBackfill(rp_wal_index *index);
void rp_wal_index_set_nBackfill(rp_wal_index *index, uint32_t nBackfill);
void rp_wal_index_publish(rp_wal_index *index, uint32_t mxFrame, uint32_t nPage);

// MARK: view.c

#define WAL_HDRSIZE 32
#define WAL_FRAME_HDRSIZE 24
#define WAL_FRAME_SIZE (WAL_FRAME_HDRSIZE + RP_PAGE_SIZE)

typedef struct rp_frame {
    _Atomic(rp_page *) page; // NULL if the page is in the file, or if the frame does not exist
    uint8_t header[8];       // the page number and the commit size; only WAL recovery would need salts and checksums
} rp_frame;

#define HALF_CHUNKS 18

// One of the two ranges of frame numbers that a WAL uses in turn. SQLite looks only at frames above the nBackfill with
// which its snapshot began, so snapshots in different halves never meet.
//
// Frame numbers are reused. A *position* counts the frames of a view from its creation, and never decreases.
typedef struct rp_half {
    uint32_t base;               // the number before its first frame
    uint64_t start;              // the position of `base`
    uint32_t highest;            // no frame above this one has a page; it can exceed mxFrame during a transaction
    uint32_t shed;               // rp_view_shed has freed the pages of all frames up to this one
    _Atomic(rp_frame *) chunks[HALF_CHUNKS]; // allocated in order; each is twice as large as the one before
} rp_half;

typedef struct rp_main_file rp_main_file;
typedef struct rp_snapshot rp_snapshot;

// The database as connections see it: the database file and a WAL on top of it.
typedef struct rp_view {
    rp_database *database;
    rp_view_kind kind;
    atomic_uint references; // one for the database and one for each connection
    rp_wal_index index;
    uint8_t wal_header[WAL_HDRSIZE];
    rp_half halves[2];

    pthread_mutex_t mutex; // guards the next six members
    rp_half *current;      // changes only while the apply mutex is held, too
    rp_main_file *connections;
    rp_snapshot *snapshots;
    bool is_write_locked;
    uint64_t sequence;          // of the newest captured transaction of an overlay
    uint64_t sequence_position; // where that transaction ends

    // Only for an overlay:
    atomic_bool doomed;
    uint64_t term;
    uint32_t captured;   // frames up to this one are captured and never change; guarded by the overlay mutex
    uint32_t last_frame; // the committed view has room for the pages of all frames up to this one
    rp_spill *spill;     // of the transaction that holds the WRITE lock, or NULL
} rp_view;

rp_view *rp_view_create(rp_database *database, rp_view_kind kind);
void rp_view_release(rp_view *view);
static inline rp_half *rp_view_other_half(rp_view *view) { return &view->halves[view->current == view->halves]; }
static inline uint64_t rp_position(const rp_half *half, uint32_t frame) { return half->start + (frame - half->base); }
static inline uint32_t rp_frame_at(const rp_half *half, uint64_t position) {
    return half->base + (uint32_t)(position - half->start);
}
int rp_half_reserve(rp_half *half, uint32_t count);                // allocates its first `count` frames
int rp_view_reserve(rp_view *view, rp_half *half, uint64_t count); // also allocates their regions of the WAL-index
rp_frame *rp_view_find_frame(rp_view *view, uint32_t number);      // NULL if the frame is not reserved
rp_frame *rp_view_frame(rp_view *view, uint32_t number);           // the frame must be reserved
void rp_view_set_frame(rp_view *view, uint32_t number, uint32_t pgno, rp_page *page); // takes over the reference
uint32_t rp_view_append(rp_view *view, uint32_t last, uint32_t pgno, rp_page *page);  // retains and indexes the page
uint32_t rp_view_append_unsaved(rp_view *view, uint32_t last);
void rp_view_truncate(rp_view *view, uint32_t mxFrame);
void rp_view_shed(rp_view *view, rp_half *half, uint64_t position);
bool rp_view_free_other_half(rp_view *view);
void rp_view_switch(rp_view *view, uint32_t mxFrame, uint32_t nPage);
static inline bool rp_view_is_doomed(rp_view *view) {
    return atomic_load_explicit(&view->doomed, memory_order_acquire);
}

// MARK: snapshot.c

// The state of a view that a connection or a copy reads.
struct rp_snapshot {
    const rp_half *half; // NULL while it is not open
    uint64_t position;
    uint64_t sequence; // of its newest transaction, on an overlay; it remains when the snapshot closes
    rp_snapshot *next, **link;
};

#define NO_SNAPSHOT UINT64_MAX

void rp_snapshot_open(rp_view *view, rp_snapshot *snapshot);
void rp_snapshot_close(rp_view *view, rp_snapshot *snapshot); // it need not be open
bool rp_snapshot_advance(rp_view *view, rp_snapshot *snapshot, uint64_t sequence);
bool rp_snapshot_is_outdated(rp_view *view, const rp_snapshot *snapshot);
uint64_t rp_oldest_snapshot(rp_view *view); // its position, or NO_SNAPSHOT
bool rp_has_snapshot_in(rp_view *view, const rp_half *half);
bool rp_is_in_transaction_locked(rp_view *view); // the caller holds the view's mutex

// MARK: file.c

// How a file can be read without waiting for the disk.
enum { RP_PROMPT_READS_WITH_FLAG, RP_PROMPT_READS_ALWAYS, RP_PROMPT_READS_NEVER };

// The database file. Until the file exists, reads return an empty database.
typedef struct rp_file {
    char *path;
    atomic_int fd; // -1 if the file does not exist
    atomic_int prompt_reads; // one of RP_PROMPT_READS_…
    rp_file_calls calls;
    uint32_t schema_version;  // while the file does not exist
    bool is_directory_synced; // this process has synced the directory since the file was created
    atomic_bool refuses_changes; // the database is closed, so a backfill that still runs gets SQLITE_ABORT
} rp_file;

extern const uint8_t rp_template_prefix[112];
int rp_file_open(rp_file *file, const char *path, const rp_file_calls *calls);
void rp_file_close(rp_file *file);
static inline bool rp_file_exists(rp_file *file) { return atomic_load_explicit(&file->fd, memory_order_acquire) >= 0; }
int rp_file_create(rp_file *file); // creates the file if it is missing, and syncs the directory
int rp_file_read(rp_file *file, void *bytes, int count, int64_t offset, bool may_block);
// Reads up to `count` pages with one system call, and returns the number of whole pages. After an error, that is 0.
uint32_t rp_file_read_pages(rp_file *file, void *bytes, uint32_t first, uint32_t count, bool may_block);
int rp_file_size(rp_file *file, int64_t *size);
int rp_file_write_page(rp_file *file, uint32_t pgno, const void *bytes);
int rp_file_truncate(rp_file *file, uint32_t nPage);
int rp_file_sync(rp_file *file);
int rp_disk_full(void);            // returns SQLITE_FULL; see rp_take_disk_full
int rp_write_error(int otherwise); // does the same if errno reports a lack of space
void rp_write_back(int fd, int64_t offset, int64_t size); // waits for the disk, but makes nothing durable

// The number of pages of a large file that go to the disk at once, which is 8 MiB. A sync of the log waits behind them.
// Left alone, the system writes back gigabytes at once, and the leader steps down because nothing is committed.
#define RP_STEP_PAGES 2048

// MARK: read_ahead.c

// The pages that a connection has read from the file before SQLite asked for them. They are not yet verified.
typedef struct rp_read_ahead {
    uint8_t *pages; // NULL, or at most 64 KiB
    uint32_t first, count;
    uint64_t generation; // of the checksums, before the pages were read
    uint32_t previous;   // the page that SQLite last asked for
    uint32_t run;        // the number of pages up to that one that it asked for in order
} rp_read_ahead;

// Copies a verified page to `bytes`, or returns `false` if the caller must read it.
bool rp_read_ahead_take(rp_read_ahead *ahead, rp_database *database, uint32_t pgno, void *bytes, bool may_block);
void rp_read_ahead_end(rp_read_ahead *ahead); // frees the pages

// MARK: main_file.c, private_file.c, wal_file.c, vfs.c, clock.c

#define VERSION_OFFSET 24 // in page 1

// See rp_connection_record_reads.
typedef struct rp_read_record {
    uint32_t *pages;
    uint32_t capacity;
    uint64_t count;
} rp_read_record;

// The main database file of a connection, with the connection's WAL-index locks.
struct rp_main_file {
    sqlite3_file base;
    rp_view *view;
    rp_snapshot snapshot; // open while SQLite holds a READ lock
    bool is_writer;       // SQLite holds the WRITE lock
    bool is_configuring; // rp_connection_open may still run PRAGMAs that are forbidden later
    bool limit_hit;
    bool may_block;
    uint32_t reads_left; // pages that statements may still read while `may_block` is false
    bool would_block;
    int failed_read; // see rp_connection_take_failed_read
    rp_commits commits;
    rp_read_record record;
    uint8_t version[16]; // bytes 24 to 39 of page 1, as this connection last read them
    WalIndexHdr header;  // this and `nBackfill` describe the snapshot of a private copy
    uint32_t nBackfill;
    rp_read_ahead ahead;
    pthread_mutex_t reading; // held while reading a frame's page; rp_view_shed locks it to free pages
    rp_main_file *next;
};

typedef struct rp_wal_file {
    sqlite3_file base;
    rp_main_file *main;
} rp_wal_file;

typedef struct rp_vfs {
    sqlite3_vfs base;
    sqlite3_vfs *real;
    rp_database *database;
    rp_view_kind kind;
    char name[64];
    atomic_bool is_registered;
} rp_vfs;

void rp_main_file_init(rp_main_file *file, rp_view *view); // retains the view
int rp_main_file_read(rp_main_file *file, void *bytes, int count, int64_t offset);
int rp_main_file_count_read(rp_main_file *file, uint32_t pgno); // call this before reading a page
// Returns the result of a read for SQLite, and remembers a failure.
int rp_main_file_end_read(rp_main_file *file, int rc);
void rp_main_file_save_version(rp_main_file *file, const uint8_t *page); // call this after reading page 1
rp_main_file *rp_main_file_of(struct sqlite3 *connection); // NULL if the connection uses another VFS
void rp_main_file_end_snapshot(rp_main_file *file);
int rp_main_file_close(sqlite3_file *base);
int rp_main_file_write(sqlite3_file *base, const void *bytes, int count, sqlite3_int64 offset); // always fails
int rp_main_file_truncate(sqlite3_file *base, sqlite3_int64 size);                              // always fails
int rp_main_file_control(sqlite3_file *base, int operation, void *argument);
extern const sqlite3_io_methods rp_private_methods;
int rp_frame_read(rp_main_file *file, rp_frame *frame, void *bytes, int count, int at);
int rp_vfs_current_time(sqlite3_vfs *base, sqlite3_int64 *out);
void rp_wal_file_init(rp_wal_file *file, rp_main_file *main);
int rp_vfs_init(rp_vfs *vfs, rp_database *database, rp_view_kind kind);
void rp_vfs_unregister(rp_vfs *vfs);
int rp_any_lock(sqlite3_file *file, int level);
int rp_any_unlock(sqlite3_file *file, int level);
int rp_any_check_reserved_lock(sqlite3_file *file, int *out);
int rp_any_sync(sqlite3_file *file, int flags);
int rp_any_sector_size(sqlite3_file *file);
int rp_any_device_characteristics(sqlite3_file *file);

// MARK: temporary_file.c

// The disk space that a file has reserved.
typedef struct rp_room {
    int64_t end;
    void *reservation; // for the last step, or NULL
} rp_room;

// Returns `false` if a file may not grow to `size` bytes. `quota` may be NULL.
bool rp_room_extend(rp_room *room, rp_quota *quota, int64_t size);
void rp_room_release(rp_room *room, rp_quota *quota);
rp_quota *rp_quota_retain(rp_quota *quota); // `quota` may be NULL
int rp_temporary_file_size(int real_size);  // `real_size` is the szOsFile of the default VFS
char *rp_temporary_path(const char *database); // free it with sqlite3_free
int rp_temporary_file_open(rp_vfs *vfs, const char *name, sqlite3_file *file, int flags, int *out_flags);

// MARK: batch.c

typedef struct rp_batch_page_entry {
    uint32_t pgno;
    uint32_t overlay_frame; // the overlay's frame with the same image, or 0
    rp_page *page;
} rp_batch_page_entry;

struct rp_batch {
    atomic_uint references;
    rp_database *database;
    uint64_t term;
    uint64_t last_sequence;
    uint32_t transactions;
    uint32_t nPage;
    uint64_t position; // of the overlay after the last transaction
    bool is_in_flight; // this and `next` are guarded by the overlay mutex
    rp_batch *next;
    uint32_t count, capacity;
    rp_batch_page_entry *pages;
    uint32_t *slots; // hash table with open addressing and 2 * capacity slots: position in `pages` + 1, or 0
    rp_spill *spill; // for rp_batch_add, or NULL
};

void rp_capture(rp_main_file *file); // call this before `file` releases the WRITE lock of an overlay

// MARK: overlay.c

// Snapshots of the overlay from position `overlay` on contain all pages that the committed view has up to position
// `committed`.
typedef struct rp_overlay_mark {
    uint64_t committed;
    uint64_t overlay;
} rp_overlay_mark;

// The caller holds the overlay mutex.
int rp_overlay_reserve_mark(rp_database *database);
void rp_overlay_doom_locked(rp_database *database);
uint64_t rp_overlay_backfill_limit(rp_database *database);

// MARK: page_checksum.c, checksums.c, checksum_file.c

// A log entry in the committed view's WAL, and the database after it.
typedef struct rp_commit {
    uint64_t index;
    uint64_t position;
    uint32_t nPage;
    uint64_t digest;
} rp_commit;

// Replaces the checksum of a page in the file while a backfill that changes the page is unfinished. The WAL has such a
// page, so no snapshot reads it from the file.
#define CHANGING 0xffffffffu

// The checksums of all pages, by page number - 1. Those beyond `capacity` are 0.
typedef struct rp_checksums {
    // The pages in the file. `capacity` changes only while the apply mutex is held, too.
    pthread_mutex_t mutex;
    uint32_t *stored;
    uint32_t stored_pages, capacity;
    uint64_t generation; // counts the changes of `stored` and `stored_pages`

    // The pages of the committed view, guarded by the apply mutex.
    uint32_t *current;
    uint32_t nPage;
    uint64_t sum, digest;
    bool is_blank;

    char *path;
    uint32_t saved_pages; // the number of checksums in that file, or 0 if the next backfill must write them all
    uint64_t intent, expected; // see rp_options
    bool skips_verification, ignores_failed_read;
    atomic_ullong damage; // kind << 32 | page
} rp_checksums;

int rp_checksums_open(rp_database *database, const rp_options *options); // initialize the mutex first
void rp_checksums_close(rp_checksums *checksums);
int rp_checksums_reserve(rp_checksums *checksums, uint32_t pgno);
void rp_checksums_apply(rp_database *database, rp_commit entry, uint32_t first_frame); // reserve its pages first
bool rp_checksums_set_stored(rp_database *database, uint32_t pgno, uint32_t checksum); // reports damage if it fails
void rp_checksums_set_stored_pages(rp_checksums *checksums, uint32_t nPage);
uint64_t rp_checksums_generation(rp_checksums *checksums);
bool rp_is_current(rp_checksums *checksums, uint64_t generation, uint32_t pgno, const void *page);
int rp_read_verified(rp_database *database, void *bytes, int count, int64_t offset, bool may_block); // within a page
// `changed` has the numbers of the pages that were written since the last call in its upper halves, in ascending order.
void rp_checksum_file_write(rp_checksums *checksums, rp_commit state, const uint64_t *changed, uint32_t count);

// MARK: replica_pager.c

struct rp_database {
    rp_file file;
    rp_checksums checksums;
    rp_vfs vfs[RP_PRIVATE + 1]; // indexed by rp_view_kind
    uint32_t maximum_transaction_pages;
    uint32_t memory_pages;
    bool quota_grows;
    bool keeps_pages_beyond_size;
    rp_quota *quota; // for temporary files; NULL if they have no limit
    atomic_ullong live_pages;
    atomic_uint spills;
    atomic_uint connections;
    atomic_uint batches;
    atomic_ullong rejected_recoveries;
    atomic_ullong rejected_frame_writes;
    rp_view *committed;

    pthread_mutex_t apply; // held to change the committed view, or to keep it from changing
    uint64_t applied_index;
    uint64_t backfilled_index;
    rp_commit *commits; // entries above nBackfill, oldest first
    uint32_t commit_count, commit_capacity;
    struct {
        bool is_active;
        rp_commit target;
    } backfill;

    pthread_mutex_t overlay_mutex; // guards all members below
    rp_view *overlay;
    uint64_t sequence;
    uint64_t applied_sequence;
    rp_batch *uncut;
    rp_batch *first_in_flight, **last_in_flight;
    uint32_t batches_in_flight;
    rp_overlay_mark *marks; // in ascending order
    uint32_t mark_count, mark_capacity;
};

// Returns an array with space for one more element, or NULL if out of memory.
void *rp_grow(void *array, size_t size, uint32_t count, uint32_t *capacity);

static inline bool rp_is_damaged(rp_database *database) {
    return atomic_load_explicit(&database->checksums.damage, memory_order_relaxed) != 0;
}

#endif
