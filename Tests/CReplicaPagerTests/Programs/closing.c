// Closes a database at each step of a backfill, as an engine does when it stops waiting for a disk that hangs.

#include <fcntl.h>
#include <unistd.h>

#include "support.h"

typedef struct closing {
    rp_database *database;
    int calls_left; // until the call during which the database is closed
} closing;

// The call that is running keeps its descriptor, which the system could otherwise give to another file.
static void count_call(closing *c, int fd) {
    if (--c->calls_left == 0) OK(rp_close_file(c->database));
    EXPECT(fcntl(fd, F_GETFD) >= 0);
}

static ssize_t counted_write(void *context, int fd, const void *bytes, size_t count, off_t offset) {
    EXPECT(((closing *)context)->calls_left > 0);
    count_call(context, fd);
    return pwrite(fd, bytes, count, offset);
}

static int counted_truncate(void *context, int fd, off_t size) {
    EXPECT(((closing *)context)->calls_left > 0);
    count_call(context, fd);
    return ftruncate(fd, size);
}

static int counted_sync(void *context, int fd) {
    count_call(context, fd);
    return 0;
}

// Returns `false` if the backfill makes fewer calls. With 0 calls, the database is closed before the first one.
static bool close_during_call(const char *directory, int calls) {
    char *path = path_in(directory, "closing", 0), *checksums = path_in(directory, "closing", 1);
    closing c = {.calls_left = calls};
    const rp_file_calls file_calls = {&c, counted_write, counted_truncate, counted_sync, counted_sync};
    const rp_options options = {.file_calls = &file_calls, .checksums_path = checksums};
    OK(rp_open(path, &options, &c.database));
    OK(rp_overlay_begin(c.database, 1));
    sqlite3 *writer;
    OK(rp_connection_open(c.database, RP_OVERLAY, &writer));
    OK(run(writer, "CREATE TABLE t AS SELECT zeroblob(10000)"));
    OK(sqlite3_close(writer));
    rp_batch *batch = rp_cut(c.database);
    OK(rp_apply_batch(c.database, batch, 1));
    rp_batch_release(batch);

    uint64_t index;
    OK(rp_backfill_begin(c.database, UINT64_MAX, &index));
    if (calls == 0) OK(rp_close_file(c.database));
    int rc = rp_backfill_run(c.database);
    rp_backfill_end(c.database, rc == SQLITE_OK);
    bool is_closed = c.calls_left <= 0;
    EXPECT_RC(rc, is_closed ? SQLITE_ABORT : SQLITE_OK);
    EXPECT((access(path, F_OK) == 0) == (calls > 0));
    EXPECT((access(checksums, F_OK) == 0) == !is_closed);
    if (is_closed) {
        // The end of the backfill has released the lock.
        rp_database *next;
        open_when_free(path, NULL, &next);
        OK(rp_close(next));
    }
    OK(rp_close(c.database));
    unlink(path);
    unlink(checksums);
    free(path);
    free(checksums);
    return is_closed;
}

void check_closing(const char *directory) {
    int calls = 0;
    while (close_during_call(directory, calls)) calls++;
    EXPECT(calls > 5);
}
