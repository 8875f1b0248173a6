// Checks scans, for which the pager reads ahead. They are part of the program `reads`.

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "support.h"

// Each row fills one page.
#define ROWS 200
#define VALUE_SIZE 3000

// Adding the polynomial of CRC-32C to any five bytes leaves the checksum of their page unchanged.
static const uint8_t polynomial[] = {0xf1, 0x76, 0xec, 0x05, 0x01};

typedef struct fixture {
    char *path;
    rp_database *database;
    sqlite3 *reader;
    sqlite3_stmt *scan;
    int row;     // the number of rows that the scan has returned
    int changed; // the row whose value contains the polynomial, or 0
    int pause;   // the row up to which the scan continues when a checkpoint is about to write a page
} fixture;

static void value_of(int row, bool is_changed, uint8_t value[VALUE_SIZE]) {
    memset(value, row, VALUE_SIZE);
    for (size_t i = 0; i < sizeof polynomial && is_changed; i++) value[VALUE_SIZE - 100 + i] ^= polynomial[i];
}

// Checks the rows up to `last`, and returns SQLITE_ROW or the first error.
static int scan_to(fixture *f, int last) {
    uint8_t value[VALUE_SIZE];
    while (f->row < last) {
        int rc = sqlite3_step(f->scan);
        if (rc != SQLITE_ROW) return rc;
        f->row++;
        value_of(f->row, f->row == f->changed, value);
        EXPECT(sqlite3_column_bytes(f->scan, 0) == VALUE_SIZE);
        if (memcmp(sqlite3_column_blob(f->scan, 0), value, VALUE_SIZE) != 0) FAIL("row %d is wrong", f->row);
    }
    return SQLITE_ROW;
}

static ssize_t scan_and_write(void *context, int fd, const void *bytes, size_t count, off_t offset) {
    fixture *f = context;
    EXPECT_RC(scan_to(f, f->pause), SQLITE_ROW);
    return pwrite(fd, bytes, count, offset);
}

static int resize(void *context, int fd, off_t size) {
    (void)context;
    return ftruncate(fd, size);
}

static int skip_sync(void *context, int fd) {
    (void)context, (void)fd;
    return 0;
}

// Returns a file that plain SQLite has written.
static uint8_t *create_file(const char *directory, size_t *size) {
    char *path = path_in(directory, "scans", 0);
    sqlite3 *plain;
    sqlite3_stmt *insert;
    OK(sqlite3_open(path, &plain));
    OK(run(plain, "PRAGMA page_size = 4096; PRAGMA journal_mode = WAL; CREATE TABLE t (v); BEGIN"));
    OK(sqlite3_prepare_v2(plain, "INSERT INTO t VALUES (?)", -1, &insert, NULL));
    for (int row = 1; row <= ROWS; row++) {
        uint8_t value[VALUE_SIZE];
        value_of(row, false, value);
        OK(sqlite3_bind_blob(insert, 1, value, VALUE_SIZE, SQLITE_TRANSIENT));
        EXPECT_RC(sqlite3_step(insert), SQLITE_DONE);
        OK(sqlite3_reset(insert));
    }
    OK(sqlite3_finalize(insert));
    OK(run(plain, "COMMIT"));
    OK(sqlite3_close(plain));
    uint8_t *bytes = bytes_of_file(path, size);
    EXPECT(*size == (ROWS + 2) * RP_PAGE_SIZE);
    free(path);
    return bytes;
}

// The schema and the root of the table come first.
static uint32_t page_of(int row) {
    return (uint32_t)row + 2;
}
static off_t offset_of(int row) {
    return (off_t)(page_of(row) - 1) * RP_PAGE_SIZE;
}

static void overwrite(const char *path, const void *bytes, size_t size, off_t offset) {
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    EXPECT(fd >= 0 && pwrite(fd, bytes, size, offset) == (ssize_t)size && close(fd) == 0);
}

static void begin(fixture *f, const char *directory, const uint8_t *file, size_t size) {
    *f = (fixture){.path = path_in(directory, "scans", 1)};
    overwrite(f->path, file, size, 0);
    const rp_file_calls calls = {f, scan_and_write, resize, skip_sync, skip_sync};
    open_when_free(f->path, &(rp_options){.file_calls = &calls}, &f->database);
    OK(rp_connection_open(f->database, RP_COMMITTED, &f->reader));
    OK(sqlite3_prepare_v2(f->reader, "SELECT v FROM t", -1, &f->scan, NULL));
}

static void end(fixture *f) {
    sqlite3_finalize(f->scan);
    OK(sqlite3_close(f->reader));
    OK(rp_close(f->database));
    free(f->path);
}

// The scan's snapshot has a new image of a page, while the file has the old one. Just before the scan reaches the page,
// a checkpoint moves the new image from memory to the file. Both images have the same checksum.
static void checkpoint_leaves_no_stale_page(fixture *f, const uint8_t *file, int row, bool scans_during_checkpoint) {
    uint8_t page[RP_PAGE_SIZE];
    memcpy(page, file + offset_of(row), RP_PAGE_SIZE);
    value_of(row, true, page + RP_PAGE_SIZE - VALUE_SIZE);
    EXPECT(rp_page_checksum(page, page_of(row)) == rp_page_checksum(file + offset_of(row), page_of(row)));
    OK(rp_apply(f->database, 1, 1, &(rp_page_image){page_of(row), page}, 0));
    f->changed = row;
    f->pause = row - 1;
    EXPECT_RC(scan_to(f, scans_during_checkpoint ? 1 : f->pause), SQLITE_ROW);

    uint64_t index;
    OK(rp_backfill_begin(f->database, UINT64_MAX, &index));
    OK(rp_backfill_run(f->database));
    rp_backfill_end(f->database, true);
    rp_shed(f->database);
    rp_statistics statistics;
    rp_get_statistics(f->database, &statistics);
    EXPECT(f->row == row - 1 && statistics.page_buffers == 0);
    EXPECT_RC(scan_to(f, ROWS), SQLITE_ROW);
}

static void damage_is_found_at_its_page(fixture *f, int row, bool shortens) {
    if (shortens) {
        EXPECT(truncate(f->path, offset_of(row) + 100) == 0);
    } else {
        overwrite(f->path, "damage", 6, offset_of(row) + 2000);
    }
    EXPECT_RC(scan_to(f, row - 1), SQLITE_ROW);
    EXPECT(rp_get_damage(f->database).kind == RP_DAMAGE_NONE);
    EXPECT_RC(scan_to(f, row), RP_DAMAGED);
    rp_damage damage = rp_get_damage(f->database);
    EXPECT(damage.page == page_of(row) && damage.kind == (shortens ? RP_DAMAGE_READ : RP_DAMAGE_CHECKSUM));
}

// Damages the next page after the pager may have read it. Returns `true` if the connection gets the intact page.
static bool is_read_ahead(fixture *f, int row, bool ends_transaction) {
    EXPECT_RC(scan_to(f, row - 1), SQLITE_ROW);
    overwrite(f->path, "damage", 6, offset_of(row) + 2000);
    if (!ends_transaction) return scan_to(f, row) == SQLITE_ROW;
    OK(sqlite3_reset(f->scan));
    return run(f->reader, "SELECT v FROM t WHERE rowid = %d", row) == SQLITE_OK;
}

// Pages from the buffer count toward the limit, too.
static void limit_on_reads_applies(fixture *f, int row) {
    EXPECT_RC(scan_to(f, row - 1), SQLITE_ROW);
    rp_connection_set_blocking(f->reader, false);
    rp_connection_limit_reads(f->reader, 3);
    EXPECT_RC(scan_to(f, ROWS), RP_WOULD_BLOCK);
    EXPECT(f->row < row + 3 && rp_connection_take_would_block(f->reader));
}

void check_scans(const char *directory) {
    size_t size;
    uint8_t *file = create_file(directory, &size);
    int ahead = 0;
    // These rows are at all positions in the buffer.
    for (int row = 100; row < 116; row++) {
        fixture f;
        for (int variant = 0; variant < 7; variant++) {
            begin(&f, directory, file, size);
            if (variant < 2) checkpoint_leaves_no_stale_page(&f, file, row, variant == 1);
            if (variant == 2 || variant == 3) damage_is_found_at_its_page(&f, row, variant == 3);
            if (variant == 4) ahead += is_read_ahead(&f, row, false);
            if (variant == 5) EXPECT(!is_read_ahead(&f, row, true));
            if (variant == 6) limit_on_reads_applies(&f, row);
            end(&f);
        }
    }
    EXPECT(ahead == 15);
    free(file);
}
