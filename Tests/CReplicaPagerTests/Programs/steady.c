// Writes without a pause, beside readers that always overlap on both views. Entries arrive during each backfill.

#include <sys/stat.h>
#include <unistd.h>

#include "pager_programs.h"
#include "support.h"

#define ROWS 200
#define READERS 12 // more than SQLite has read marks
#define CHECKPOINT_FRAMES 100

typedef struct reader {
    sqlite3 *connection;
    int64_t expected; // the sum in its snapshot
} reader;

typedef struct load {
    rp_database *database;
    sqlite3 *writer;
    reader readers[READERS];
    rp_batch *in_flight;
    uint64_t index;
    int64_t written, committed; // each transaction adds 1 to the sum
} load;

static int64_t sum_in(sqlite3 *connection) {
    int rc;
    int64_t sum = number_of(connection, "SELECT sum(n) FROM t", &rc);
    OK(rc);
    return sum;
}

static void commit(load *l) {
    if (l->in_flight != NULL) OK(rp_apply_batch(l->database, l->in_flight, ++l->index));
    rp_batch_release(l->in_flight);
    l->in_flight = NULL;
}

// Replaces the oldest reader, and runs a transaction, which stays in flight until the next step.
static void step(load *l) {
    uint32_t turn = (uint32_t)(l->written % READERS);
    reader *r = &l->readers[turn];
    if (!sqlite3_get_autocommit(r->connection)) {
        EXPECT(sum_in(r->connection) == r->expected);
        OK(run(r->connection, "COMMIT"));
    }
    // This opens the snapshot without filling the cache.
    OK(run(r->connection, "BEGIN; PRAGMA user_version"));
    r->expected = turn % 2 == RP_OVERLAY ? l->written : l->committed;
    commit(l);
    l->committed = l->written++;
    OK(
        run(l->writer, "BEGIN; UPDATE t SET n=n+1 WHERE id=%u; UPDATE t SET a=randomblob(3000) WHERE id%%40=%u; COMMIT",
            1 + below(ROWS), below(40)));
    l->in_flight = rp_cut(l->database);
}

int pager_steady(const char *directory, unsigned seed, int checkpoints) {
    seed_random(seed);
    char *path = path_in(directory, "steady", 0);
    load l = {0};
    open_when_free(path, NULL, &l.database);
    OK(rp_overlay_begin(l.database, 1));
    OK(rp_connection_open(l.database, RP_OVERLAY, &l.writer));
    OK(
        run(l.writer,
            "CREATE TABLE t(id INTEGER PRIMARY KEY, n, a); CREATE TABLE large AS SELECT zeroblob(2000000);"
            "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM c WHERE i<%d)"
            " INSERT INTO t SELECT i, 0, randomblob(3000) FROM c",
            ROWS));
    l.in_flight = rp_cut(l.database);
    commit(&l);
    checkpoint_all(l.database);
    OK(run(l.writer, "DROP TABLE large; VACUUM"));
    for (int i = 0; i < READERS; i++) {
        OK(rp_connection_open(l.database, (rp_view_kind)(i % 2), &l.readers[i].connection));
    }

    uint32_t most_frames = 0;
    uint64_t most_pages = 0, reached;
    rp_statistics now;
    for (int done = 0; done < checkpoints;) {
        step(&l);
        rp_get_statistics(l.database, &now);
        uint32_t frames = now.committed_frames + now.overlay_frames + now.retired_frames;
        if (done >= 10 && frames > most_frames) most_frames = frames;
        if (done >= 10 && now.page_buffers > most_pages) most_pages = now.page_buffers;
        if (now.overlay_frames > 2 * CHECKPOINT_FRAMES) rp_overlay_rebuild(l.database);
        if (now.committed_frames - now.backfilled_frames < 2 * CHECKPOINT_FRAMES) continue;
        if (rp_backfill_begin(l.database, l.index, &reached) == SQLITE_DONE) continue;
        step(&l);
        OK(rp_backfill_run(l.database));
        step(&l);
        rp_backfill_end(l.database, true);
        rp_reset(l.database);
        if (one_in(4)) rp_shed(l.database);
        done++;
    }
    if (most_frames > 16 * CHECKPOINT_FRAMES) FAIL("%u frames", most_frames);
    EXPECT(most_pages <= 8 * CHECKPOINT_FRAMES);
    // The file has shrunk, although no backfill has reached the newest entry.
    struct stat status;
    EXPECT(stat(path, &status) == 0 && status.st_size < (ROWS + 10) * RP_PAGE_SIZE);

    commit(&l);
    for (int i = 0; i < READERS; i++) OK(sqlite3_close(l.readers[i].connection));
    OK(sqlite3_close(l.writer));
    checkpoint_all(l.database);
    OK(rp_overlay_rebuild(l.database));
    rp_get_statistics(l.database, &now);
    EXPECT(now.page_buffers == 0 && now.committed_frames + now.overlay_frames + now.retired_frames == 0);
    OK(rp_close(l.database));
    sqlite3 *plain;
    OK(sqlite3_open_v2(path, &plain, SQLITE_OPEN_READWRITE, NULL));
    sqlite3_busy_timeout(plain, 60000); // see open_when_free
    EXPECT(sum_in(plain) == l.written && is_intact(plain));
    OK(sqlite3_close(plain));
    unlink(path);
    free(path);
    printf("steady: %lld transactions in at most %u frames\n", (long long)l.written, most_frames);
    return 0;
}
