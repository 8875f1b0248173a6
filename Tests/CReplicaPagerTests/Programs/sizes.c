// Applies entries to files that have another size than the entries assume.

#include <string.h>
#include <unistd.h>

#include "pager_programs.h"
#include "support.h"

#define ENTRIES 14

// The entries of a database, and its file and digest after each of them. Position 0 is unused.
typedef struct history {
    entry entries[ENTRIES + 1];
    uint8_t *files[ENTRIES + 1];
    size_t sizes[ENTRIES + 1];
    uint64_t digests[ENTRIES + 1];
} history;

static void change(sqlite3 *writer) {
    const char *rows = "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM c WHERE i<%u)"
                       " INSERT INTO t SELECT randomblob(3000) FROM c";
    switch (below(6)) {
    case 0:
        OK(run(writer, rows, 30 + below(100)));
        break;
    case 1:
        OK(run(writer, "DELETE FROM t WHERE rowid>%u; VACUUM", 1 + below(3)));
        break;
    case 2:
        OK(run(writer, "PRAGMA user_version=%u", 1 + below(1000000)));
        break; // only page 1
    default:
        OK(run(writer, "UPDATE t SET a=randomblob(3000) WHERE rowid%%3=1"));
        break; // without page 1
    }
}

static void record(history *h, const char *path) {
    rp_database *database;
    sqlite3 *writer;
    open_when_free(path, NULL, &database);
    OK(rp_overlay_begin(database, 1));
    OK(rp_connection_open(database, RP_OVERLAY, &writer));
    OK(run(writer, "CREATE TABLE t(a); INSERT INTO t VALUES(randomblob(3000))"));
    for (uint32_t i = 1; i <= ENTRIES; i++) {
        change(writer);
        rp_batch *batch = rp_cut(database);
        h->entries[i] = entry_of(batch);
        OK(rp_apply_batch(database, batch, i));
        rp_batch_release(batch);
        checkpoint_all(database);
        bool is_blank;
        h->digests[i] = rp_committed_digest(database, &is_blank);
        h->files[i] = bytes_of_file(path, &h->sizes[i]);
    }
    OK(sqlite3_close(writer));
    OK(rp_close(database));
}

// Applies pages in one of the two ways.
static int apply(rp_database *database, uint64_t index, uint32_t count, const rp_page_image *pages) {
    if (one_in(2)) return rp_apply(database, index, count, pages, 0);
    rp_batch *batch = rp_batch_begin(database);
    int rc = rp_batch_add(batch, count, pages, true);
    if (rc == SQLITE_OK) rc = rp_apply_batch(database, batch, index);
    rp_batch_release(batch);
    return rc;
}

static void restore(const history *h, uint32_t index, const char *path) {
    FILE *file = fopen(path, "wb");
    EXPECT(file != NULL && fwrite(h->files[index], 1, h->sizes[index], file) == h->sizes[index] && fclose(file) == 0);
}

// Reads the whole file after redo, if a checkpoint has changed its size but has not saved the checksums.
static void scan_after_crash(const history *h, const char *path, const char *checksums) {
    uint32_t done = 1 + below(ENTRIES - 1), intent = done + 1 + below(ENTRIES - done);
    restore(h, done, path);
    unlink(checksums);
    rp_options options = {.done = done, .intent = done, .digest = h->digests[done], .checksums_path = checksums};
    rp_database *database;
    open_when_free(path, &options, &database);
    OK(rp_close(database));
    restore(h, intent, path);
    options.intent = intent, options.digest = h->digests[intent];
    open_when_free(path, &options, &database);
    for (uint32_t i = done + 1; i <= intent; i++) OK(apply(database, i, h->entries[i].count, h->entries[i].pages));
    uint8_t page[RP_PAGE_SIZE];
    for (uint32_t i = 1; i <= rp_stored_pages(database); i++) OK(rp_read_stored(database, i, 1, page));
    OK(rp_close(database));
}

// Starts with a file that is newer than the first entry, as after a snapshot or an interrupted checkpoint.
static void catch_up(const history *h, const char *path, const char *checksums) {
    uint32_t intent = 1 + below(ENTRIES), newer = 1 + below(intent);
    restore(h, newer, path);
    unlink(checksums);
    rp_options options = {
        .done = below(newer), .intent = intent, .digest = h->digests[intent], .checksums_path = checksums};
    rp_database *database;
    open_when_free(path, &options, &database);
    for (uint32_t i = (uint32_t)options.done + 1; i <= ENTRIES; i++) {
        OK(apply(database, i, h->entries[i].count, h->entries[i].pages));
        bool is_blank;
        EXPECT(i < intent || rp_committed_digest(database, &is_blank) == h->digests[i]);
        if (!one_in(3) && i < ENTRIES) continue;
        checkpoint_all(database);
        options.done = i;
        if (i >= intent) options.intent = i, options.digest = h->digests[i];
        if (one_in(2)) continue;
        OK(rp_close(database));
        open_when_free(path, &options, &database);
    }
    uint32_t count = rp_stored_pages(database);
    uint8_t *bytes = malloc((size_t)count * RP_PAGE_SIZE);
    OK(rp_read_stored(database, 1, count, bytes));
    EXPECT((size_t)count * RP_PAGE_SIZE == h->sizes[ENTRIES]);
    EXPECT(memcmp(bytes, h->files[ENTRIES], h->sizes[ENTRIES]) == 0);
    free(bytes);
    OK(rp_close(database));
}

// Applies entries that SQLite would never write. The file must still match its checksums.
static void apply_nonsense(const char *path) {
    rp_database *database;
    unlink(path);
    open_when_free(path, NULL, &database);
    uint8_t bytes[RP_PAGE_SIZE] = {0}, stored[RP_PAGE_SIZE];
    for (uint64_t index = 1; index <= 20; index++) {
        uint32_t size = 1 + below(one_in(2) ? 4 : 300), count = below(5);
        bytes[30] = (uint8_t)(size >> 8), bytes[31] = (uint8_t)size;
        rp_page_image pages[4];
        for (uint32_t i = 0; i < count; i++) {
            pages[i] = (rp_page_image){one_in(4) ? 1 : one_in(8) ? UINT32_MAX - below(2) : 1 + below(300), bytes};
        }
        OK(apply(database, index, count, pages));
        if (one_in(4)) checkpoint_all(database);
    }
    checkpoint_all(database);
    for (uint32_t i = 1; i <= rp_stored_pages(database); i++) OK(rp_read_stored(database, i, 1, stored));
    OK(rp_close(database));
}

int pager_sizes(const char *directory, unsigned seed, int trials) {
    seed_random(seed);
    for (int trial = 0; trial < trials; trial++) {
        char *path = path_in(directory, "sizes", 0), *checksums = path_in(directory, "sizes", 1);
        history h;
        record(&h, path);
        for (int i = 0; i < 8; i++) catch_up(&h, path, checksums);
        for (int i = 0; i < 8; i++) scan_after_crash(&h, path, checksums);
        apply_nonsense(path);
        for (int i = 1; i <= ENTRIES; i++) {
            free_entry(&h.entries[i]);
            free(h.files[i]);
        }
        free(path);
        free(checksums);
    }
    printf("sizes: %d histories\n", trials);
    return 0;
}
