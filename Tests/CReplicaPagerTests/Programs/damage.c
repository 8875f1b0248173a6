// Changes database files behind the pager's back, and checks that it notices.

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "pager_programs.h"
#include "support.h"

// Computes a CRC-32C bit by bit, as in RFC 3720, but with any initial value and without the final inversion.
static uint32_t slow_crc(uint32_t crc, const uint8_t *bytes, size_t count) {
    for (size_t bit = 0; bit < 8 * count; bit++) {
        crc = crc >> 1 ^ ((crc ^ bytes[bit / 8] >> bit % 8) & 1 ? 0x82f63b78 : 0);
    }
    return crc;
}

static void checksums_follow_their_definition(void) {
    EXPECT(~slow_crc(~0u, (const uint8_t *)"123456789", 9) == 0xe3069283);
    uint8_t page[RP_PAGE_SIZE] = {0}, quarters[16];
    EXPECT(rp_page_checksum(page, 1) == 0);
    for (int round = 0; round < 20; round++) {
        for (size_t i = 0; i < sizeof page; i++) page[i] = (uint8_t)below(256);
        for (int i = 0; i < 16; i++) quarters[i] = (uint8_t)(slow_crc(0, page + i / 4 * 1024, 1024) >> i % 4 * 8);
        EXPECT(rp_page_checksum(page, 1) == slow_crc(0, quarters, sizeof quarters));
    }
    // Computed with Python's integers from the definition in the header.
    const uint32_t checksums[] = {0x12345678, 0, 0xfffffffe}, swapped[] = {0xfffffffe, 0, 0x12345678};
    EXPECT(rp_digest(checksums, 3) == 0xdc69f2928d743aab);
    EXPECT(rp_digest(swapped, 3) != rp_digest(checksums, 3));
}

static void write_file(const char *path, const uint8_t *bytes, size_t size) {
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    EXPECT(fd >= 0 && write(fd, bytes, size) == (ssize_t)size && ftruncate(fd, (off_t)size) == 0 && close(fd) == 0);
}

// Commits a transaction, copies it into the file, and updates the options as the records in a log would.
static void store(rp_database *database, sqlite3 *writer, const char *sql, rp_options *options) {
    OK(run(writer, "%s", sql));
    rp_batch *batch = rp_cut(database);
    OK(rp_apply_batch(database, batch, options->done + 1));
    rp_batch_release(batch);
    OK(rp_overlay_rebuild(database));
    OK(rp_backfill_begin(database, UINT64_MAX, &options->intent));
    options->digest = rp_backfill_digest(database);
    OK(rp_backfill_run(database));
    rp_backfill_end(database, true);
    options->done = options->intent;
}

// Returns `true` if reading all rows and all pages finds no damage. Rows are right if there is no error.
static bool reads_everything(rp_database *database) {
    sqlite3 *reader;
    int rc = rp_connection_open(database, RP_COMMITTED, &reader);
    if (rc == SQLITE_OK) {
        int64_t count = number_of(reader, "SELECT count(*) FROM t WHERE v = printf('%d new %.500c', id, '.')", &rc);
        EXPECT(rc != SQLITE_OK || count == 200);
        OK(sqlite3_close(reader));
    }
    uint8_t page[RP_PAGE_SIZE];
    for (uint32_t i = 1; i <= rp_stored_pages(database) && rc == SQLITE_OK; i++) {
        rc = rp_read_stored(database, i, 1, page);
    }
    EXPECT((rc == SQLITE_OK) == (rp_get_damage(database).kind == RP_DAMAGE_NONE));
    return rc == SQLITE_OK;
}

int pager_damage(const char *directory, unsigned seed, int trials) {
    seed_random(seed);
    checksums_follow_their_definition();
    char *path = path_in(directory, "damage", 0), *sums = path_in(directory, "damage", 1);
    rp_options options = {.checksums_path = sums};
    rp_database *database;
    sqlite3 *writer;
    OK(rp_open(path, &options, &database));
    OK(rp_overlay_begin(database, 1));
    OK(rp_connection_open(database, RP_OVERLAY, &writer));
    store(
        database, writer,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v); WITH c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 200)"
        "INSERT INTO t SELECT x, printf('%d old %.500c', x, '.') FROM c",
        &options);
    size_t size, sums_size, old_size, old_sums_size;
    uint8_t *old = bytes_of_file(path, &old_size), *old_sums = bytes_of_file(sums, &old_sums_size);
    store(database, writer, "UPDATE t SET v = replace(v, 'old', 'new')", &options);
    OK(sqlite3_close(writer));
    OK(rp_close(database));
    uint8_t *good = bytes_of_file(path, &size), *good_sums = bytes_of_file(sums, &sums_size), *bad = malloc(size);
    EXPECT(old_size == size && sums_size == 32 + size / RP_PAGE_SIZE * 4);

    for (int trial = 0; trial < trials; trial++) {
        memcpy(bad, good, size);
        size_t bad_size = size, at = (1 + below((uint32_t)(size / RP_PAGE_SIZE) - 2)) * RP_PAGE_SIZE;
        int change = trial % 6;
        if (change == 1) bad[below((uint32_t)size)] ^= (uint8_t)(1 << below(8));
        if (change == 2) bad_size = RP_PAGE_SIZE + below((uint32_t)size - RP_PAGE_SIZE);
        if (change == 3) memset(bad + at, 0, RP_PAGE_SIZE);
        if (change == 4) memcpy(bad + at, good + at + RP_PAGE_SIZE, RP_PAGE_SIZE);
        if (change == 5) memcpy(bad, old, size);

        // The checksums are only a cache, so their loss neither raises an alarm nor prevents one.
        size_t flipped = below((uint32_t)sums_size);
        uint32_t cache = below(4);
        if (cache == 1) good_sums[flipped] ^= 1;
        write_file(sums, cache == 2 ? old_sums : good_sums, sums_size);
        if (cache == 1) good_sums[flipped] ^= 1;
        if (cache == 3) EXPECT(unlink(sums) == 0);

        bool is_open = one_in(2);
        write_file(path, is_open ? good : bad, is_open ? size : bad_size);
        open_when_free(path, &options, &database);
        if (is_open) write_file(path, bad, bad_size);
        if (reads_everything(database) != (change == 0)) FAIL("trial %d: change %d, cache %u", trial, change, cache);
        rp_copy *copy;
        EXPECT_RC(rp_copy_begin(database, &copy), change == 0 ? SQLITE_OK : RP_DAMAGED);
        rp_copy_end(copy);
        OK(rp_close(database));
    }
    free(old), free(old_sums), free(good), free(good_sums), free(bad), free(path), free(sums);
    printf("damage: seed %u: %d files judged correctly\n", seed, trials);
    return 0;
}
