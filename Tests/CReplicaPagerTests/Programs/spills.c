// Checks transactions that do not fit into memory, and compares their results with those of plain SQLite.

#include <string.h>
#include <unistd.h>

#include "support.h"

#define MEMORY_PAGES 8
#define PART 100

static const char *const statements[] = {
    ("CREATE TABLE t(a INTEGER PRIMARY KEY, b); WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n "
     "WHERE i < 3000) INSERT INTO t SELECT i, printf('%d%.700c', i * 7919 % 3001, 'x') FROM n"),
    "CREATE INDEX by_b ON t(b)",
    "BEGIN; UPDATE t SET b = b || 'y'; SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; DELETE FROM t WHERE a % 3; COMMIT",
    "BEGIN; UPDATE t SET b = 'lost'; ROLLBACK; VACUUM",
};

static rp_statistics statistics_of(rp_database *database) {
    rp_statistics statistics;
    rp_get_statistics(database, &statistics);
    return statistics;
}

// Sends a batch to a follower in parts, and checks that they have no effect before the last one.
static void replicate(rp_batch *batch, rp_database *follower, sqlite3 *reader, uint64_t index) {
    uint64_t before = content_of(reader);
    entry e = entry_of(batch);
    rp_batch *received = rp_batch_begin(follower);
    for (uint32_t i = 0; i < e.count; i += PART) {
        OK(rp_batch_add(received, e.count - i < PART ? e.count - i : PART, e.pages + i, true));
        EXPECT_RC(rp_batch_add(received, 1, &(rp_page_image){0, e.pages[0].bytes}, true), SQLITE_CORRUPT);
        EXPECT(content_of(reader) == before);
    }
    OK(rp_apply_batch(follower, received, index));
    rp_batch_release(received);
    free_entry(&e);
}

// The methods of the pager's WAL file, and the frame header of page 1 that waits for its page.
static const sqlite3_io_methods *wal_methods;
static struct {
    uint8_t bytes[24];
    sqlite3_int64 offset;
} held;

// Writes page 1 before its frame header with an older SQLite, as 3.55 does. A header that no page follows only has a
// new checksum, which the pager does not store.
static int write_page_first(sqlite3_file *file, const void *bytes, int count, sqlite3_int64 offset) {
    if (count == sizeof held.bytes && memcmp(bytes, "\0\0\0\1", 4) == 0) {
        memcpy(held.bytes, bytes, sizeof held.bytes);
        held.offset = offset;
        return SQLITE_OK;
    }
    int rc = wal_methods->xWrite(file, bytes, count, offset);
    if (rc == SQLITE_OK && held.offset > 0 && offset == held.offset + (int)sizeof held.bytes) {
        rc = wal_methods->xWrite(file, held.bytes, sizeof held.bytes, held.offset);
    }
    held.offset = 0;
    return rc;
}

static void reorder_writes(sqlite3 *writer) {
    static sqlite3_io_methods methods;
    sqlite3_file *wal = NULL;
    OK(sqlite3_file_control(writer, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal));
    wal_methods = wal->pMethods;
    methods = *wal_methods;
    methods.xWrite = write_page_first;
    wal->pMethods = &methods;
}

static void check_order(const char *directory, bool reorders) {
    char *paths[2] = {path_in(directory, "spills", 0), path_in(directory, "spills", 1)};
    rp_database *copies[2];
    sqlite3 *readers[2], *writer, *plain;
    for (int i = 0; i < 2; i++) {
        OK(rp_open(paths[i], &(rp_options){.memory_pages = MEMORY_PAGES}, &copies[i]));
        OK(rp_connection_open(copies[i], RP_COMMITTED, &readers[i]));
    }
    OK(rp_overlay_begin(copies[0], 1));
    OK(rp_connection_open(copies[0], RP_OVERLAY, &writer));
    OK(run(writer, "PRAGMA cache_size = 4"));
    if (reorders) reorder_writes(writer);
    OK(sqlite3_open(":memory:", &plain));
    for (uint64_t index = 1; index <= sizeof statements / sizeof *statements; index++) {
        OK(run(plain, "%s", statements[index - 1]));
        OK(run(writer, "%s", statements[index - 1]));
        rp_batch *batch = rp_cut(copies[0]);
        EXPECT(rp_batch_count(batch) > PART);
        replicate(batch, copies[1], readers[1], index);
        OK(rp_apply_batch(copies[0], batch, index));
        rp_batch_release(batch);
        for (int i = 0; i < 2; i++) {
            EXPECT(statistics_of(copies[i]).page_buffers <= 2 * MEMORY_PAGES + 2);
            EXPECT(statistics_of(copies[i]).spill_files > 0);
            rp_connection_set_blocking(readers[i], false);
            // Page 1 is never in a spill file.
            OK(run(readers[i], "PRAGMA user_version"));
            run(readers[i], "PRAGMA integrity_check");
            EXPECT(rp_connection_take_would_block(readers[i]));
            rp_connection_set_blocking(readers[i], true);
            EXPECT(content_of(readers[i]) == content_of(plain) && is_intact(readers[i]));
            checkpoint_all(copies[i]);
            rp_shed(copies[i]);
            EXPECT(statistics_of(copies[i]).spill_files == 0);
        }
        expect_same_file(paths[0], paths[1], "a follower that has received parts");
    }
    OK(sqlite3_close(plain));
    OK(sqlite3_close(writer));
    for (int i = 0; i < 2; i++) {
        OK(sqlite3_close(readers[i]));
        OK(rp_close(copies[i]));
        unlink(paths[i]);
        free(paths[i]);
    }
}

void check_spills(const char *directory) {
    check_order(directory, false);
    if (sqlite3_libversion_number() < 3055000) check_order(directory, true);
}
