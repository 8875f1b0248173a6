// Keeps a checksum for each page, and verifies every page that is read from the database file (rule 44).

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "internal.h"

// MARK: Damage

static int report(rp_database *database, rp_damage_kind kind, uint32_t pgno) {
    unsigned long long none = 0;
    atomic_compare_exchange_strong(&database->checksums.damage, &none, (unsigned long long)kind << 32 | pgno);
    return RP_DAMAGED;
}

void rp_set_damaged(rp_database *database) {
    report(database, RP_DAMAGE_OTHER, 0);
}

rp_damage rp_get_damage(rp_database *database) {
    unsigned long long damage = atomic_load(&database->checksums.damage);
    return (rp_damage){.kind = (rp_damage_kind)(damage >> 32), .page = (uint32_t)damage};
}

// MARK: The committed view

int rp_checksums_reserve(rp_checksums *checksums, uint32_t pgno) {
    uint32_t old = checksums->capacity;
    if (pgno <= old) return SQLITE_OK;
    uint64_t wanted = (uint64_t)pgno + pgno / 8 + 16;
    uint32_t capacity = wanted < UINT32_MAX ? (uint32_t)wanted : UINT32_MAX;
    uint32_t *current = realloc(checksums->current, capacity * sizeof *current);
    if (current == NULL) return SQLITE_NOMEM;
    memset(current + old, 0, (capacity - old) * sizeof *current);
    checksums->current = current;
    pthread_mutex_lock(&checksums->mutex);
    uint32_t *stored = realloc(checksums->stored, capacity * sizeof *stored);
    if (stored != NULL) {
        memset(stored + old, 0, (capacity - old) * sizeof *stored);
        checksums->stored = stored;
        checksums->capacity = capacity;
    }
    pthread_mutex_unlock(&checksums->mutex);
    return stored == NULL ? SQLITE_NOMEM : SQLITE_OK;
}

static void set_current(rp_checksums *checksums, uint32_t pgno, uint32_t checksum) {
    RP_REQUIRE(pgno - 1 < checksums->capacity);
    checksums->sum += rp_digest_term(pgno, checksum) - rp_digest_term(pgno, checksums->current[pgno - 1]);
    checksums->current[pgno - 1] = checksum;
}

bool rp_checksums_set_stored(rp_database *database, uint32_t pgno, uint32_t checksum) {
    rp_checksums *checksums = &database->checksums;
    pthread_mutex_lock(&checksums->mutex);
    bool is_reserved = pgno - 1 < checksums->capacity;
    if (is_reserved) checksums->stored[pgno - 1] = checksum;
    checksums->generation++;
    pthread_mutex_unlock(&checksums->mutex);
    if (!is_reserved) report(database, RP_DAMAGE_OTHER, pgno);
    return is_reserved;
}

void rp_checksums_set_stored_pages(rp_checksums *checksums, uint32_t nPage) {
    pthread_mutex_lock(&checksums->mutex);
    // If the file grows again, it has zeros where nothing is written.
    for (uint32_t i = nPage; i < checksums->stored_pages && i < checksums->capacity; i++) checksums->stored[i] = 0;
    checksums->stored_pages = nPage;
    checksums->generation++;
    pthread_mutex_unlock(&checksums->mutex);
}

static void check_digest(rp_database *database) {
    rp_checksums *checksums = &database->checksums;
    bool differs = checksums->expected != 0 && checksums->digest != checksums->expected;
    if (differs && !checksums->skips_verification) report(database, RP_DAMAGE_DIGEST, 0);
}

void rp_checksums_apply(rp_database *database, rp_commit entry, uint32_t first_frame) {
    rp_checksums *checksums = &database->checksums;
    uint32_t mxFrame = rp_frame_at(database->committed->current, entry.position);
    for (uint32_t i = first_frame; i <= mxFrame; i++) {
        rp_frame *frame = rp_view_frame(database->committed, i);
        uint32_t pgno = get4byte(frame->header);
        if (pgno > entry.nPage) continue;
        const rp_page *page = atomic_load_explicit(&frame->page, memory_order_relaxed);
        set_current(checksums, pgno, rp_image_checksum(page, pgno));
        if (pgno == 1) checksums->is_blank = rp_header_is_blank(page->bytes); // it is never in a spill file
        // An interrupted checkpoint may have written any part of this page.
        if (entry.index <= checksums->intent) rp_checksums_set_stored(database, pgno, CHANGING);
    }
    uint32_t last = checksums->nPage < checksums->capacity ? checksums->nPage : checksums->capacity;
    for (uint32_t pgno = last; pgno > entry.nPage; pgno--) {
        set_current(checksums, pgno, 0);
        // It may also have cut this page off.
        if (entry.index <= checksums->intent) rp_checksums_set_stored(database, pgno, CHANGING);
    }
    checksums->nPage = entry.nPage;
    checksums->digest = rp_digest_of_sum(checksums->sum, entry.nPage);
    if (entry.index == checksums->intent) check_digest(database);
}

// MARK: Opening

// Gets the size of the database from page 1, because the file can be longer than the database. If a crash has damaged
// page 1, uses the size of the file instead, until redo has applied an entry that repairs the page. No connection reads
// the database before that.
static int file_pages(rp_database *database, const uint8_t header[RP_HEADER_SIZE], uint32_t *nPage) {
    int64_t size = 0;
    int rc = rp_file_size(&database->file, &size);
    *nPage = rp_header_pages(header);
    if (*nPage == 0 || *nPage > size / RP_PAGE_SIZE) *nPage = (uint32_t)(size / RP_PAGE_SIZE);
    return rc;
}

// Reads the checksums from their file. Returns `false` if it has none for this state of the database.
static bool load(rp_checksums *checksums, uint64_t done) {
    if (checksums->path == NULL || checksums->expected == 0) return false;
    uint64_t index;
    uint32_t nPage;
    uint32_t *saved = rp_checksum_file_read(checksums->path, &index, &nPage);
    // Redo replaces all checksums that differ between two states from `done` to `intent`.
    bool is_usable = saved != NULL && done <= index && index <= checksums->intent &&
                     (done < checksums->intent || rp_digest(saved, nPage) == checksums->expected);
    checksums->current = is_usable ? calloc(nPage, sizeof *saved) : NULL;
    if (checksums->current == NULL) {
        free(saved);
        return false;
    }
    checksums->stored = saved;
    checksums->stored_pages = checksums->saved_pages = checksums->capacity = nPage;
    return true;
}

// Computes the checksums from the database file.
static int compute(rp_database *database, const uint8_t header[RP_HEADER_SIZE]) {
    rp_checksums *checksums = &database->checksums;
    uint32_t nPage;
    int rc = file_pages(database, header, &nPage);
    if (rc == SQLITE_OK) rc = rp_checksums_reserve(checksums, nPage);
    if (rc != SQLITE_OK) return rc;
    checksums->stored_pages = nPage;
    uint8_t page[RP_PAGE_SIZE] = {0};
    if (!rp_file_exists(&database->file)) {
        rp_blank_page(page);
        checksums->stored[0] = rp_page_checksum(page, 1);
        return SQLITE_OK;
    }
    for (uint32_t i = 0; i < nPage; i++) {
        if (rp_file_read(&database->file, page, RP_PAGE_SIZE, (int64_t)i * RP_PAGE_SIZE, true) != SQLITE_OK) {
            report(database, RP_DAMAGE_READ, i + 1);
            break;
        }
        checksums->stored[i] = rp_page_checksum(page, i + 1);
    }
    return SQLITE_OK;
}

int rp_checksums_open(rp_database *database, const rp_options *options) {
    rp_checksums *checksums = &database->checksums;
    checksums->intent = options->intent;
    checksums->expected = options->digest;
    checksums->skips_verification = options->skips_verification;
    checksums->ignores_failed_read = options->ignores_failed_read;
    if (options->checksums_path != NULL) {
        checksums->path = strdup(options->checksums_path);
        if (checksums->path == NULL) return SQLITE_NOMEM;
    }
    uint8_t header[RP_HEADER_SIZE] = {0};
    if (rp_file_read(&database->file, header, sizeof header, 0, true) != SQLITE_OK) report(database, RP_DAMAGE_READ, 1);
    bool exists = rp_file_exists(&database->file);
    bool is_loaded = exists && !checksums->skips_verification && load(checksums, options->done);
    int rc = is_loaded ? SQLITE_OK : compute(database, header);
    if (rc != SQLITE_OK) return rc;
    checksums->nPage = checksums->stored_pages;
    for (uint32_t i = 0; i < checksums->nPage; i++) set_current(checksums, i + 1, checksums->stored[i]);
    checksums->digest = rp_digest_of_sum(checksums->sum, checksums->nPage);
    checksums->is_blank = checksums->nPage == 1 && rp_header_is_blank(header);
    if (!exists || options->done < options->intent) return SQLITE_OK;
    check_digest(database);
    // Otherwise, keep the old checksums, which may tell what is intact.
    if (!is_loaded && !rp_is_damaged(database)) {
        rp_commit state = {.index = options->done, .nPage = checksums->nPage, .digest = checksums->digest};
        rp_checksum_file_write(checksums, state, NULL, 0);
    }
    return SQLITE_OK;
}

void rp_checksums_close(rp_checksums *checksums) {
    pthread_mutex_destroy(&checksums->mutex);
    free(checksums->stored);
    free(checksums->current);
    free(checksums->path);
}

// MARK: Reading

uint64_t rp_checksums_generation(rp_checksums *checksums) {
    pthread_mutex_lock(&checksums->mutex);
    uint64_t generation = checksums->generation;
    pthread_mutex_unlock(&checksums->mutex);
    return generation;
}

// Returns `true` if a page that was read after rp_checksums_generation returned `generation` is intact, and is still
// the page in the file.
//
// A backfill sets the checksum to CHANGING before it writes a page, and lowers `stored_pages` before it truncates the
// file. If the generation is the same, the page has had its present checksum since before the read. No page has the
// checksum CHANGING, so a match proves that no backfill has written the page since then.
bool rp_is_current(rp_checksums *checksums, uint64_t generation, uint32_t pgno, const void *page) {
    pthread_mutex_lock(&checksums->mutex);
    bool is_known = generation == checksums->generation && pgno <= checksums->stored_pages;
    uint32_t expected = is_known && pgno <= checksums->capacity ? checksums->stored[pgno - 1] : CHANGING;
    pthread_mutex_unlock(&checksums->mutex);
    return pgno != LOCK_BYTE_PAGE && rp_page_checksum(page, pgno) == expected;
}

// Returns SQLITE_IOERR_READ if the page is missing although the file is not damaged, because no snapshot needs it.
static int read_page(rp_database *database, uint32_t pgno, uint8_t *page, bool may_block) {
    rp_checksums *checksums = &database->checksums;
    int rc = SQLITE_OK;
    // A backfill can replace the page between the read and the comparison, so try again after a mismatch.
    for (int attempt = 0; attempt < 3; attempt++) {
        rc = rp_file_read(&database->file, page, RP_PAGE_SIZE, (int64_t)(pgno - 1) * RP_PAGE_SIZE, may_block);
        if (rc == RP_WOULD_BLOCK || checksums->skips_verification) return rc;
        if (rc != SQLITE_OK && checksums->ignores_failed_read && errno == EIO) {
            memset(page, 0, RP_PAGE_SIZE);
            return SQLITE_OK;
        }
        pthread_mutex_lock(&checksums->mutex);
        bool is_stored = pgno <= checksums->stored_pages;
        uint32_t expected = is_stored && pgno <= checksums->capacity ? checksums->stored[pgno - 1] : 0;
        pthread_mutex_unlock(&checksums->mutex);
        if (!is_stored) return SQLITE_IOERR_READ;
        if (expected == CHANGING || (rc == SQLITE_OK && rp_page_checksum(page, pgno) == expected)) return rc;
    }
    return report(database, rc == SQLITE_OK ? RP_DAMAGE_CHECKSUM : RP_DAMAGE_READ, pgno);
}

int rp_read_verified(rp_database *database, void *bytes, int count, int64_t offset, bool may_block) {
    if (!rp_file_exists(&database->file)) return rp_file_read(&database->file, bytes, count, offset, may_block);
    uint32_t pgno = (uint32_t)(offset / RP_PAGE_SIZE) + 1;
    int at = (int)(offset % RP_PAGE_SIZE);
    if (at + count > RP_PAGE_SIZE) return SQLITE_IOERR_READ;
    if (pgno == LOCK_BYTE_PAGE) {
        memset(bytes, 0, (size_t)count);
        return SQLITE_OK;
    }
    if (count == RP_PAGE_SIZE) return read_page(database, pgno, bytes, may_block);
    uint8_t page[RP_PAGE_SIZE];
    int rc = read_page(database, pgno, page, may_block);
    if (rc == SQLITE_OK) memcpy(bytes, page + at, (size_t)count);
    return rc;
}

uint32_t rp_stored_pages(rp_database *database) {
    if (!rp_file_exists(&database->file)) return 0;
    pthread_mutex_lock(&database->checksums.mutex);
    uint32_t count = database->checksums.stored_pages;
    pthread_mutex_unlock(&database->checksums.mutex);
    return count;
}

int rp_read_stored(rp_database *database, uint32_t first, uint32_t count, void *bytes) {
    uint8_t *page = bytes;
    for (uint32_t i = 0; i < count && !rp_is_damaged(database); i++, page += RP_PAGE_SIZE) {
        int rc = rp_read_verified(database, page, RP_PAGE_SIZE, (int64_t)(first - 1 + i) * RP_PAGE_SIZE, true);
        if (rc != SQLITE_OK) memset(page, 0, RP_PAGE_SIZE);
    }
    return rp_is_damaged(database) ? RP_DAMAGED : SQLITE_OK;
}
