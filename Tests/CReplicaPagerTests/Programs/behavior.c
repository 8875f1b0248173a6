// Checks the documented behavior of include/replica_pager.h, case by case.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/vfs.h>
#endif

#include "pager_programs.h"
#include "support.h"

static rp_database *open_at(const char *path) {
    rp_database *database;
    OK(rp_open(path, NULL, &database));
    return database;
}

static sqlite3 *connect(rp_database *database, rp_view_kind kind) {
    sqlite3 *connection;
    OK(rp_connection_open(database, kind, &connection));
    return connection;
}

// Cuts and applies batches until nothing is pending.
static void commit_all(rp_database *database, uint64_t *index) {
    rp_batch *batch;
    while ((batch = rp_cut(database)) != NULL) {
        OK(rp_apply_batch(database, batch, ++*index));
        rp_batch_release(batch);
    }
}

static int64_t count_in(sqlite3 *connection) {
    int rc;
    int64_t count = number_of(connection, "SELECT count(*) FROM t", &rc);
    OK(rc);
    return count;
}

// Returns a copy of the descriptor with which this process has opened a file, or -1 if there is none.
static int duplicate_descriptor_of(const char *path) {
    struct stat wanted, found;
    EXPECT(stat(path, &wanted) == 0);
    for (int fd = 0; fd < 65536; fd++) {
        if (fstat(fd, &found) != 0 || found.st_ino != wanted.st_ino || found.st_dev != wanted.st_dev) continue;
        return fcntl(fd, F_DUPFD_CLOEXEC, 0);
    }
    return -1;
}

// Inserts rows that need about a page each.
static int fill(sqlite3 *connection, int rows) {
    return run(
        connection,
        "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM c WHERE i<%d)"
        " INSERT INTO t(a) SELECT randomblob(3000) FROM c", rows);
}

static rp_statistics statistics_of(rp_database *database) {
    rp_statistics statistics;
    rp_get_statistics(database, &statistics);
    return statistics;
}

static void opening_creates_nothing(const char *directory) {
    char *path = path_in(directory, "lazy", 0);
    rp_database *database = open_at(path);
    sqlite3 *reader = connect(database, RP_COMMITTED);
    int rc;
    EXPECT(number_of(reader, "SELECT count(*) FROM sqlite_schema", &rc) == 0 && rc == SQLITE_OK);
    EXPECT(access(path, F_OK) != 0);
    sqlite3 *connection;
    EXPECT_RC(rp_connection_open(database, RP_OVERLAY, &connection), RP_NOT_LEADER);

    uint64_t index = 0;
    OK(rp_overlay_begin(database, 1));
    EXPECT_RC(rp_overlay_begin(database, 1), SQLITE_MISUSE);
    sqlite3 *writer = connect(database, RP_OVERLAY);
    OK(run(writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)"));
    EXPECT(number_of(reader, "SELECT count(*) FROM sqlite_schema", &rc) == 0);
    commit_all(database, &index);
    EXPECT(count_in(reader) == 1);
    EXPECT(access(path, F_OK) != 0);
    EXPECT_RC(rp_close(database), SQLITE_BUSY);
    checkpoint_all(database);
    EXPECT(access(path, F_OK) == 0);
    EXPECT(count_in(reader) == 1 && count_in(writer) == 1);
    EXPECT(statistics_of(database).committed_frames == 0);

    // While the database is open, other connections are locked out. After it is closed, they see an ordinary SQLite
    // database, even while a new child process has a copy of the descriptor.
    int inherited = duplicate_descriptor_of(path);
    EXPECT(inherited >= 0);
    sqlite3 *outside;
    OK(sqlite3_open_v2(path, &outside, SQLITE_OPEN_READWRITE, NULL));
    EXPECT(run(outside, "SELECT * FROM t") == SQLITE_BUSY);
    rp_database *second;
    EXPECT_RC(rp_open(path, NULL, &second), SQLITE_BUSY);
    OK(sqlite3_close(reader));
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    EXPECT(count_in(outside) == 1 && is_intact(outside));
    OK(sqlite3_close(outside));
    close(inherited);
    free(path);
}

static void batches_contain_the_newest_pages(const char *directory) {
    char *path = path_in(directory, "batches", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 7));
    sqlite3 *writer = connect(database, RP_OVERLAY);
    EXPECT(rp_cut(database) == NULL);
    OK(run(writer, "CREATE TABLE t(a)"));
    for (int i = 0; i < 10; i++) OK(run(writer, "INSERT INTO t VALUES(%d)", i));
    uint64_t gate;
    OK(rp_connection_gate(writer, &gate));
    EXPECT(gate == 11);
    EXPECT(rp_uncut_pages(database) == 2);
    rp_batch *batch = rp_cut(database);
    EXPECT(rp_batch_count(batch) == 2 && rp_batch_transactions(batch) == 11 && rp_batch_last_sequence(batch) == 11);
    EXPECT(rp_batch_term(batch) == 7 && rp_batch_commit_size(batch) == 2);
    EXPECT(rp_uncut_pages(database) == 0);

    // A transaction that is rolled back or changes nothing creates no batch.
    OK(run(writer, "BEGIN; INSERT INTO t VALUES(1); ROLLBACK; UPDATE t SET a=a WHERE a=-1"));
    EXPECT(rp_cut(database) == NULL);

    // A rebuild keeps the pages of batches in flight. `rp_apply_batch` accepts batches only in order and with
    // increasing indexes.
    OK(run(writer, "UPDATE t SET a=a+1"));
    rp_batch *later = rp_cut(database);
    OK(run(writer, "UPDATE t SET a=a+1"));
    OK(rp_overlay_rebuild(database));
    int rc;
    EXPECT(number_of(writer, "SELECT sum(a) FROM t", &rc) == 65);
    EXPECT_RC(rp_apply_batch(database, later, 1), SQLITE_MISUSE);
    OK(rp_apply_batch(database, batch, 5));
    EXPECT_RC(rp_apply_batch(database, later, 5), SQLITE_MISUSE);
    EXPECT_RC(rp_apply(database, 6, 0, NULL, 0), SQLITE_MISUSE);
    OK(rp_apply_batch(database, later, 6));
    sqlite3 *reader = connect(database, RP_COMMITTED);
    EXPECT(number_of(reader, "SELECT sum(a) FROM t", &rc) == 55);
    rp_batch_release(batch);
    rp_batch_release(later);

    // After a VACUUM, a batch contains no pages beyond the new end of the database.
    OK(fill(writer, 50));
    OK(run(writer, "DELETE FROM t WHERE typeof(a)='blob'; VACUUM"));
    batch = rp_cut(database);
    EXPECT(rp_batch_commit_size(batch) == 2 && rp_batch_count(batch) == 2);
    OK(rp_apply_batch(database, batch, 7));
    rp_batch_release(batch);
    checkpoint_all(database);
    struct stat status;
    EXPECT(stat(path, &status) == 0 && status.st_size == 2 * RP_PAGE_SIZE);
    OK(sqlite3_close(writer));
    OK(sqlite3_close(reader));
    OK(rp_close(database));
    free(path);
}

static void doom_fails_all_connections(const char *directory) {
    char *path = path_in(directory, "doom", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 1));
    sqlite3 *idle = connect(database, RP_OVERLAY), *busy = connect(database, RP_OVERLAY);
    OK(run(idle, "CREATE TABLE t(a)"));
    uint64_t index = 0, gate;
    commit_all(database, &index);
    OK(run(idle, "INSERT INTO t VALUES(1)"));
    rp_batch *batch = rp_cut(database);
    OK(run(busy, "BEGIN IMMEDIATE; INSERT INTO t VALUES(2)"));
    OK(rp_connection_gate(idle, &gate));
    rp_overlay_doom(database);
    rp_overlay_doom(database);
    EXPECT_RC(rp_connection_gate(idle, &gate), RP_NOT_LEADER);
    EXPECT(run(idle, "SELECT * FROM t") == RP_NOT_LEADER);
    EXPECT(run(busy, "COMMIT") == RP_NOT_LEADER);
    EXPECT(sqlite3_get_autocommit(busy));
    EXPECT(run(busy, "SELECT * FROM t") == RP_NOT_LEADER);
    EXPECT(rp_cut(database) == NULL);
    sqlite3 *none;
    EXPECT_RC(rp_connection_open(database, RP_OVERLAY, &none), RP_NOT_LEADER);
    EXPECT_RC(rp_overlay_rebuild(database), RP_NOT_LEADER);

    // Apply a batch of the old term after that term has ended, and start a new term while connections of the old one
    // are open.
    OK(rp_apply_batch(database, batch, ++index));
    rp_batch_release(batch);
    checkpoint_all(database);
    EXPECT(statistics_of(database).page_buffers == 0);
    OK(rp_overlay_begin(database, 2));
    sqlite3 *writer = connect(database, RP_OVERLAY);
    EXPECT(count_in(writer) == 1);
    OK(run(writer, "INSERT INTO t VALUES(3)"));
    EXPECT(run(idle, "SELECT * FROM t") == RP_NOT_LEADER);
    OK(sqlite3_close(idle));
    OK(sqlite3_close(busy));
    EXPECT(count_in(writer) == 2);
    OK(sqlite3_close(writer));
    rp_overlay_doom(database);
    checkpoint_all(database);
    EXPECT(statistics_of(database).page_buffers == 0);
    OK(rp_close(database));
    free(path);
}

static void large_transactions_fail(const char *directory) {
    char *path = path_in(directory, "limit", 0);
    rp_options options = {.maximum_transaction_pages = 20};
    rp_database *database;
    OK(rp_open(path, &options, &database));
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY);
    OK(run(writer, "CREATE TABLE t(a)"));
    for (int spills = 0; spills < 2; spills++) {
        if (spills) OK(run(writer, "PRAGMA cache_size=4"));
        EXPECT(!rp_connection_take_limit_hit(writer));
        EXPECT(fill(writer, 100) == SQLITE_FULL);
        EXPECT(rp_connection_take_limit_hit(writer) && !rp_connection_take_limit_hit(writer));
        EXPECT(count_in(writer) == 0);
        OK(fill(writer, 10));
        OK(run(writer, "DELETE FROM t"));
    }
    EXPECT(statistics_of(database).rejected_frame_writes == 0);
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    free(path);
}

static void snapshots_limit_backfill(const char *directory) {
    char *path = path_in(directory, "snapshots", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY), *reader = connect(database, RP_COMMITTED);
    uint64_t index = 0, reached;
    OK(run(writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)"));
    commit_all(database, &index);
    OK(run(reader, "BEGIN; SELECT * FROM t"));
    EXPECT(count_in(reader) == 1);
    OK(run(writer, "INSERT INTO t VALUES(2)"));
    commit_all(database, &index);
    EXPECT_RC(rp_backfill_begin(database, 0, &reached), SQLITE_DONE);
    OK(rp_backfill_begin(database, 2, &reached));
    EXPECT(reached == 1);
    uint64_t other;
    EXPECT_RC(rp_backfill_begin(database, 2, &other), SQLITE_MISUSE);
    OK(rp_backfill_run(database));
    rp_backfill_end(database, true);
    EXPECT(statistics_of(database).backfilled_index == 1);
    OK(rp_reset(database));
    EXPECT(statistics_of(database).committed_frames == 1 && statistics_of(database).retired_frames == 3);
    EXPECT_RC(rp_reset(database), SQLITE_BUSY);
    EXPECT_RC(rp_backfill_begin(database, 2, &reached), SQLITE_DONE);

    // `rp_shed` frees page buffers, but the snapshot stays valid, because its pages can now be read from the file.
    uint64_t before = statistics_of(database).page_buffers;
    OK(rp_overlay_rebuild(database));
    rp_shed(database);
    EXPECT(statistics_of(database).page_buffers < before);
    OK(run(reader, "PRAGMA cache_size=0"));
    EXPECT(count_in(reader) == 1 && is_intact(reader));
    OK(run(reader, "COMMIT"));
    EXPECT(count_in(reader) == 2);

    // A backfill also stops at the last batch that an open snapshot of the overlay contains. That snapshot reads page 1
    // from the file.
    sqlite3 *session = connect(database, RP_OVERLAY);
    OK(run(session, "BEGIN; SELECT * FROM t"));
    OK(run(writer, "INSERT INTO t VALUES(3)"));
    commit_all(database, &index);
    OK(rp_backfill_begin(database, index, &reached));
    EXPECT(reached == 2);
    OK(rp_backfill_run(database));
    rp_backfill_end(database, true);
    OK(rp_overlay_rebuild(database));
    EXPECT_RC(rp_overlay_rebuild(database), SQLITE_BUSY);
    rp_shed(database);
    OK(run(session, "PRAGMA cache_size=0"));
    EXPECT(count_in(session) == 2);
    EXPECT(run(session, "INSERT INTO t VALUES(9)") == SQLITE_BUSY_SNAPSHOT);
    OK(run(session, "ROLLBACK"));
    EXPECT(count_in(session) == 3);

    // A rebuild never makes a transaction stale that could still write.
    OK(run(session, "BEGIN; SELECT * FROM t"));
    EXPECT_RC(rp_overlay_rebuild(database), SQLITE_BUSY);
    OK(run(session, "INSERT INTO t VALUES(9); ROLLBACK"));

    // A reader whose snapshot consists of the database file alone, without the WAL, prevents any backfill.
    checkpoint_all(database);
    OK(run(reader, "BEGIN; SELECT * FROM t"));
    OK(run(writer, "INSERT INTO t VALUES(4)"));
    commit_all(database, &index);
    EXPECT_RC(rp_backfill_begin(database, index, &reached), SQLITE_DONE);
    EXPECT(count_in(reader) == 3);
    OK(run(reader, "COMMIT"));
    checkpoint_all(database);
    OK(sqlite3_close(reader));
    OK(sqlite3_close(writer));
    OK(sqlite3_close(session));
    OK(rp_close(database));
    free(path);
}

// The numbers of frames and pages are the same after every second reset, so only the counters tell a reader that its
// cache is stale.
static void readers_notice_a_reset(const char *directory) {
    char *path = path_in(directory, "reset", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY), *reader = connect(database, RP_COMMITTED);
    uint64_t index = 0;
    OK(run(writer, "CREATE TABLE t(a); INSERT INTO t VALUES(0)"));
    commit_all(database, &index);
    for (int i = 1; i < 20; i++) {
        int rc;
        checkpoint_all(database);
        OK(run(writer, "UPDATE t SET a=%d", i));
        commit_all(database, &index);
        if (one_in(3)) OK(rp_overlay_rebuild(database));
        EXPECT(statistics_of(database).committed_frames == 1);
        if (i % 2 == 0) EXPECT(number_of(reader, "SELECT a FROM t", &rc) == i);
        EXPECT(number_of(writer, "SELECT a FROM t", &rc) == i);
    }
    OK(sqlite3_close(reader));
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    free(path);
}

// A transaction frees the page images that it supersedes, unless an older snapshot needs them.
static void superseded_pages_are_freed(const char *directory) {
    char *path = path_in(directory, "superseded", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY), *session = connect(database, RP_OVERLAY);
    OK(run(writer, "CREATE TABLE t(a)"));
    for (int i = 0; i < 100; i++) OK(run(writer, "INSERT INTO t VALUES(%d)", i));
    rp_statistics statistics = statistics_of(database);
    EXPECT(statistics.overlay_frames > 100 && statistics.page_buffers == 2);
    OK(run(session, "PRAGMA cache_size=0; BEGIN"));
    EXPECT(count_in(session) == 100);
    for (int i = 0; i < 10; i++) OK(run(writer, "INSERT INTO t VALUES(%d)", i));
    EXPECT(statistics_of(database).page_buffers == 12);
    EXPECT(count_in(session) == 100 && is_intact(session) && count_in(writer) == 110);
    OK(run(session, "COMMIT"));
    OK(rp_overlay_rebuild(database));
    EXPECT(statistics_of(database).page_buffers == 2 && count_in(session) == 110);

    // The databases stay intact if a VACUUM removes pages from the uncut batch and a rebuild renumbers the frames.
    for (int i = 0; i < 3; i++) {
        OK(fill(writer, 40));
        OK(run(writer, "DELETE FROM t WHERE typeof(a)='blob'; VACUUM"));
        OK(rp_overlay_rebuild(database));
        for (int k = 0; k < 5; k++) OK(run(writer, "INSERT INTO t VALUES(zeroblob(2000)||%d)", k));
        OK(fill(writer, 40));
        EXPECT(is_intact(session) && is_intact(writer));
    }
    OK(sqlite3_close(session));
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    free(path);
}

typedef struct faults {
    int writes_left; // until the disk is full
    bool sync_fails;
} faults;

static ssize_t faulty_pwrite(void *context, int fd, const void *bytes, size_t count, off_t offset) {
    faults *f = context;
    if (f->writes_left-- <= 0) {
        errno = ENOSPC;
        return -1;
    }
    return pwrite(fd, bytes, count > 1000 ? 1000 : count, offset); // partial writes
}

static int faulty_ftruncate(void *context, int fd, off_t size) {
    (void)context;
    return ftruncate(fd, size);
}

static int faulty_fdatasync(void *context, int fd) {
    faults *f = context;
    errno = EIO;
    return f->sync_fails ? -1 : fsync(fd);
}

static void failed_backfill_is_harmless(const char *directory) {
    char *path = path_in(directory, "faults", 0);
    faults f = {.writes_left = 3};
    rp_file_calls calls = {&f, faulty_pwrite, faulty_ftruncate, faulty_fdatasync, faulty_fdatasync};
    rp_options options = {.file_calls = &calls};
    rp_database *database;
    OK(rp_open(path, &options, &database));
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY), *reader = connect(database, RP_COMMITTED);
    uint64_t index = 0, reached;
    OK(run(writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)"));
    commit_all(database, &index);
    OK(rp_backfill_begin(database, index, &reached));
    EXPECT_RC(rp_backfill_run(database), SQLITE_FULL); // fails while it creates the file
    rp_backfill_end(database, false);
    f.writes_left = 8;
    OK(rp_backfill_begin(database, index, &reached));
    EXPECT_RC(rp_backfill_run(database), SQLITE_FULL); // fails in the middle of a page
    rp_backfill_end(database, false);
    EXPECT(count_in(reader) == 1 && count_in(writer) == 1);
    f = (faults){.writes_left = 1000, .sync_fails = true};
    OK(rp_backfill_begin(database, index, &reached));
    EXPECT_RC(rp_backfill_run(database), SQLITE_IOERR_FSYNC);
    rp_backfill_end(database, false);
    EXPECT(statistics_of(database).backfilled_frames == 0);
    f.sync_fails = false;
    checkpoint_all(database);
    EXPECT(count_in(reader) == 1 && is_intact(reader));
    OK(sqlite3_close(reader));
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    free(path);
}

static void invalid_entries_are_rejected(const char *directory) {
    char *path = path_in(directory, "entries", 0);
    rp_database *database = open_at(path);
    uint8_t bytes[RP_PAGE_SIZE] = {0};
    rp_page_image page = {.number = 0, .bytes = bytes};
    EXPECT_RC(rp_apply(database, 1, 1, &page, 1), SQLITE_CORRUPT);
    page.number = 0x40000000 / RP_PAGE_SIZE + 1;
    EXPECT_RC(rp_apply(database, 1, 1, &page, 300000), SQLITE_CORRUPT);
    page.number = 1; // its header says that the database has no pages
    EXPECT_RC(rp_apply(database, 1, 1, &page, 0), SQLITE_CORRUPT);
    EXPECT(statistics_of(database).applied_index == 0);
    OK(rp_apply(database, 4, 0, NULL, 0));
    EXPECT_RC(rp_apply(database, 4, 0, NULL, 0), SQLITE_MISUSE);
    OK(rp_close(database));
    free(path);
}

// Extends the file with a hole to just below 1 GiB, so that the next pages lie around the lock-byte page, which SQLite
// never uses.
static void lock_byte_page_is_skipped(const char *directory) {
    const uint32_t lock_page = 0x40000000 / RP_PAGE_SIZE + 1;
    char *path = path_in(directory, "large", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY);
    uint64_t index = 0;
    OK(run(writer, "CREATE TABLE t(a)"));
    commit_all(database, &index);
    checkpoint_all(database);
    OK(sqlite3_close(writer));
    OK(rp_close(database));

    int fd = open(path, O_RDWR);
    const uint32_t pages = lock_page - 20;
    const uint8_t size[4] = {0, (uint8_t)(pages >> 16), (uint8_t)(pages >> 8), (uint8_t)pages};
    EXPECT(pwrite(fd, size, 4, 28) == 4 && ftruncate(fd, (off_t)pages * RP_PAGE_SIZE) == 0);
    close(fd);

    database = open_at(path);
    OK(rp_overlay_begin(database, 2));
    writer = connect(database, RP_OVERLAY);
    sqlite3 *reader = connect(database, RP_COMMITTED);
    uint64_t expected = 0;
    for (int i = 0; i < 60; i++) {
        OK(run(writer, "INSERT INTO t VALUES(zeroblob(3000)||%d)", i));
        if (i % 7 != 0) continue;
        rp_batch *batch = rp_cut(database);
        for (uint32_t p = 0; p < rp_batch_count(batch); p++) EXPECT(rp_batch_number(batch, p) != lock_page);
        OK(rp_apply_batch(database, batch, ++index));
        rp_batch_release(batch);
    }
    commit_all(database, &index);
    EXPECT(count_in(reader) == 60);
    expected = content_of(reader);
    checkpoint_all(database);
    OK(run(reader, "PRAGMA cache_size=0"));
    EXPECT(content_of(reader) == expected && content_of(writer) == expected);
    struct stat status;
    EXPECT(stat(path, &status) == 0 && status.st_size > (off_t)lock_page * RP_PAGE_SIZE);
    OK(run(writer, "DELETE FROM t WHERE rowid>5; VACUUM"));
    commit_all(database, &index);
    checkpoint_all(database);
    EXPECT(stat(path, &status) == 0 && status.st_size < 100 * RP_PAGE_SIZE);
    EXPECT(count_in(reader) == 5 && is_intact(reader));
    OK(sqlite3_close(reader));
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    unlink(path);
    free(path);
}

// Uses several regions of the WAL-index. Each region covers about 4096 frames.
static void many_frames(const char *directory) {
    char *path = path_in(directory, "frames", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY), *reader = connect(database, RP_COMMITTED);
    OK(run(writer, "CREATE TABLE t(a, id INTEGER PRIMARY KEY)"));
    OK(fill(writer, 1000));
    uint64_t index = 0;
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < 40; i++) {
            OK(run(writer, "UPDATE t SET a=randomblob(3000) WHERE id%%%d=%d", 2 + i % 5, i % 2));
            commit_all(database, &index);
            if (i % 10 == 9) OK(rp_overlay_rebuild(database));
        }
        EXPECT(statistics_of(database).committed_frames > 2 * 4096);
        uint64_t expected = content_of(writer);
        EXPECT(content_of(reader) == expected && is_intact(reader));
        checkpoint_all(database);
        EXPECT(content_of(reader) == expected && is_intact(reader));
    }
    OK(sqlite3_close(reader));
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    unlink(path);
    free(path);
}

// Returns `false` for systems such as overlayfs and Darwin, where every read of the file may wait.
static bool knows_cached_pages(int fd) {
#ifdef RWF_NOWAIT
    char byte;
    struct iovec vector = {.iov_base = &byte, .iov_len = 1};
    if (preadv2(fd, &vector, 1, 0, RWF_NOWAIT) == 1) return true;
#endif
#ifdef __linux__
    struct statfs system;
    return fstatfs(fd, &system) == 0 && system.f_type == 0x01021994; // tmpfs
#else
    (void)fd;
    return false;
#endif
}

// If the operating system can tell which pages are in its page cache, a connection that must not block fails to read
// any other page.
static void reads_can_avoid_blocking(const char *directory) {
    char *path = path_in(directory, "waits", 0);
    rp_database *database = open_at(path);
    OK(rp_overlay_begin(database, 1));
    sqlite3 *writer = connect(database, RP_OVERLAY), *reader = connect(database, RP_COMMITTED);
    uint64_t index = 0;
    OK(run(writer, "CREATE TABLE t(a)"));
    OK(fill(writer, 2000));
    commit_all(database, &index);
    checkpoint_all(database);
    int fd = open(path, O_RDWR);
    EXPECT(fsync(fd) == 0);
    char first;
    EXPECT(pread(fd, &first, 1, 0) == 1);
    bool knows = knows_cached_pages(fd);
#ifdef POSIX_FADV_DONTNEED
    bool forgotten = posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) == 0;
#else
    bool forgotten = false;
#endif
    close(fd);
    rp_connection_set_blocking(reader, false);
    int rc = run(reader, "SELECT sum(length(a)) FROM t");
    EXPECT(rp_connection_take_would_block(reader) == (rc != SQLITE_OK));
    EXPECT(knows ? rc == SQLITE_OK || forgotten : rc != SQLITE_OK);
    rp_connection_set_blocking(reader, true);
    OK(run(reader, "SELECT sum(length(a)) FROM t"));
    rp_connection_set_blocking(reader, false);
    rc = run(reader, "SELECT sum(length(a)) FROM t");
    EXPECT(rp_connection_take_would_block(reader) == (rc != SQLITE_OK));
    EXPECT(rc == SQLITE_OK || !knows);
    OK(sqlite3_close(reader));
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    unlink(path);
    free(path);
}

int pager_behavior(const char *directory) {
    opening_creates_nothing(directory);
    batches_contain_the_newest_pages(directory);
    doom_fails_all_connections(directory);
    large_transactions_fail(directory);
    snapshots_limit_backfill(directory);
    readers_notice_a_reset(directory);
    superseded_pages_are_freed(directory);
    failed_backfill_is_harmless(directory);
    check_closing(directory);
    invalid_entries_are_rejected(directory);
    lock_byte_page_is_skipped(directory);
    many_frames(directory);
    check_spills(directory);
    reads_can_avoid_blocking(directory);
    printf("behavior: as documented\n");
    return 0;
}
