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

// Replaces the function of the C library.
ssize_t preadv2(int fd, const struct iovec *vectors, int count, off_t offset, int flags) {
    if (fault == 0) return syscall(SYS_preadv2, fd, vectors, count, offset, 0L, flags);
    faults++;
    if (fault < 0) return 0;
    errno = fault;
    return -1;
}
#else
static int fault, faults;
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

int pager_reads(const char *directory) {
    writers_read_again(directory, -1);
    writers_read_again(directory, EOPNOTSUPP);
    writers_read_again(directory, ENOSYS);
    shortened_file_causes_errors(directory);
    printf("reads: no page of zeros\n");
    return 0;
}
