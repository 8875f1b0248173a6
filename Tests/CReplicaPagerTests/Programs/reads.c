// Checks that a read that returns no bytes never gives SQLite a page of zeros.

#define _GNU_SOURCE
#include <errno.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "pager_programs.h"
#include "support.h"

#ifdef RWF_NOWAIT
#include <sys/syscall.h>

// The behavior of preadv2 on this thread: 0 to read, -1 to return no bytes as Linux 5.9 can, or an error number.
static _Thread_local int fault;
static _Thread_local int faults;
static _Thread_local off_t first_faulty_offset;

// Replaces the function of the C library.
ssize_t preadv2(int fd, const struct iovec *vectors, int count, off_t offset, int flags) {
    if (fault == 0 || offset < first_faulty_offset) return syscall(SYS_preadv2, fd, vectors, count, offset, 0L, flags);
    faults++;
    if (fault < 0) return 0;
    errno = fault;
    return -1;
}
#else
static int fault, faults;
static off_t first_faulty_offset;
#endif

// Creates a file with a BLOB of 20,000 letters, most of which are on overflow pages at its end.
static rp_database *database_with_blob(const char *path) {
    sqlite3 *plain;
    OK(sqlite3_open(path, &plain));
    OK(run(plain, "PRAGMA page_size = 4096; PRAGMA journal_mode = WAL; CREATE TABLE t (a, b)"));
    OK(run(plain, "INSERT INTO t VALUES ('short', CAST(printf('%%.20000c', 'x') AS BLOB))"));
    OK(sqlite3_close(plain));
    rp_database *database;
    OK(rp_open(path, NULL, &database));
    return database;
}

static const char count_intact[] = "SELECT count(*) FROM t WHERE b = CAST(printf('%.20000c', 'x') AS BLOB)";

static void writers_read_again(const char *directory, int injected) {
    char *path = path_in(directory, "reads", 0);
    rp_database *database = database_with_blob(path);
    sqlite3 *writer;
    OK(rp_overlay_begin(database, 1));
    fault = injected;
    faults = 0;
    OK(rp_connection_open(database, RP_OVERLAY, &writer));
    OK(run(writer, "UPDATE t SET a = 'a longer value'"));
    fault = 0;
    int rc;
    EXPECT(number_of(writer, count_intact, &rc) == 1);
    // A file system that rejects the flag is asked only once.
    EXPECT(injected < 0 || faults <= 1);
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    free(path);
}

static void shortened_file_causes_errors(const char *directory) {
    char *path = path_in(directory, "reads", 1);
    rp_database *database = database_with_blob(path);
    sqlite3 *reader;
    OK(rp_connection_open(database, RP_COMMITTED, &reader));
    size_t size;
    free(bytes_of_file(path, &size));
    EXPECT(truncate(path, (off_t)size - RP_PAGE_SIZE) == 0);
    EXPECT_RC(run(reader, "SELECT hex(b) FROM t"), RP_DAMAGED);
    OK(sqlite3_close(reader));
    OK(rp_close(database));
    free(path);
}

// All but the first 50 pages are on the disk. The scan may get the 15 pages after these from a read that began earlier.
static void scans_do_not_wait(const char *directory) {
    char *path = path_in(directory, "reads", 2);
    sqlite3 *connection;
    OK(sqlite3_open(path, &connection));
    OK(run(connection, "PRAGMA page_size = 4096; PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT zeroblob(1e6) b"));
    OK(sqlite3_close(connection));
    rp_database *database;
    OK(rp_open(path, NULL, &database));
    OK(rp_connection_open(database, RP_COMMITTED, &connection));
    OK(run(connection, "SELECT 1 FROM t"));
    rp_connection_set_blocking(connection, false);
    fault = EAGAIN;
    first_faulty_offset = 50 * RP_PAGE_SIZE;
    EXPECT_RC(run(connection, "SELECT hex(b) FROM t"), RP_WOULD_BLOCK);
    rp_connection_set_blocking(connection, true);
    int rc;
    EXPECT(number_of(connection, "SELECT b = zeroblob(1e6) FROM t", &rc) == 1);
    fault = 0;
    first_faulty_offset = 0;
    OK(sqlite3_close(connection));
    OK(rp_close(database));
    free(path);
}

int pager_reads(const char *directory) {
    writers_read_again(directory, -1);
    writers_read_again(directory, EOPNOTSUPP);
    writers_read_again(directory, ENOSYS);
    shortened_file_causes_errors(directory);
    scans_do_not_wait(directory);
    check_scans(directory);
    printf("reads: no page of zeros, and no stale page\n");
    return 0;
}
