// Opens and closes databases, and applies log entries to the committed view.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "internal.h"

#define DEFAULT_MAXIMUM_TRANSACTION_PAGES 16384
#define DEFAULT_MEMORY_PAGES 4096

void rp_fail(const char *condition, const char *file, int line) {
    fprintf(stderr, "%s:%d: internal error of the pager: %s does not hold\n", file, line, condition);
    abort();
}

// MARK: Opening

static void unregister(rp_database *database) {
    for (int kind = 0; kind <= RP_PRIVATE; kind++) {
        rp_vfs_unregister(&database->vfs[kind]);
        database->vfs[kind].database = NULL;
    }
}

static void free_database(rp_database *database) {
    unregister(database);
    rp_file_close(&database->file);
    if (database->committed != NULL) rp_view_release(database->committed);
    free(database->file.path);
    rp_checksums_close(&database->checksums);
    pthread_mutex_destroy(&database->apply);
    pthread_mutex_destroy(&database->overlay_mutex);
    free(database->commits);
    free(database->marks);
    rp_quota_release(database->quota);
    free(database);
}

int rp_open(const char *path, const rp_options *options, rp_database **out) {
    *out = NULL;
    rp_database *database = calloc(1, sizeof *database);
    if (database == NULL) return SQLITE_NOMEM;
    pthread_mutex_init(&database->apply, NULL);
    pthread_mutex_init(&database->overlay_mutex, NULL);
    pthread_mutex_init(&database->checksums.mutex, NULL);
    database->last_in_flight = &database->first_in_flight;
    const rp_options defaults = {0};
    if (options == NULL) options = &defaults;
    uint32_t limit = options->maximum_transaction_pages;
    if (limit == 0) limit = DEFAULT_MAXIMUM_TRANSACTION_PAGES;
    database->maximum_transaction_pages = limit < RP_MAXIMUM_TRANSACTION_PAGES ? limit : RP_MAXIMUM_TRANSACTION_PAGES;
    database->memory_pages = options->memory_pages > 0 ? options->memory_pages : DEFAULT_MEMORY_PAGES;
    database->quota_grows = options->quota_grows;
    database->keeps_pages_beyond_size = options->keeps_pages_beyond_size;
    database->quota = rp_quota_retain(options->quota);
    database->file.schema_version = options->schema_version;
    int rc = rp_file_open(&database->file, path, options->file_calls);
    if (rc == SQLITE_OK) rc = rp_checksums_open(database, options);
    if (rc == SQLITE_OK) {
        database->committed = rp_view_create(database, RP_COMMITTED);
        if (database->committed == NULL) rc = SQLITE_NOMEM;
    }
    if (rc == SQLITE_OK) rp_wal_index_publish(&database->committed->index, 0, database->checksums.nPage);
    for (int kind = 0; kind <= RP_PRIVATE && rc == SQLITE_OK; kind++) {
        rc = rp_vfs_init(&database->vfs[kind], database, (rp_view_kind)kind);
    }
    if (rc != SQLITE_OK) {
        free_database(database);
        return rc;
    }
    *out = database;
    return SQLITE_OK;
}

int rp_close_file(rp_database *database) {
    if (atomic_load(&database->connections) > 0) return SQLITE_BUSY;
    rp_overlay_doom(database);
    if (atomic_load(&database->batches) > 0) return SQLITE_BUSY;
    unregister(database);
    pthread_mutex_lock(&database->apply);
    atomic_store(&database->file.refuses_changes, true);
    // A backfill may be in a system call with the descriptor, whose number another file could get.
    if (!database->backfill.is_active) rp_file_close(&database->file);
    pthread_mutex_unlock(&database->apply);
    return SQLITE_OK;
}

int rp_close(rp_database *database) {
    if (database == NULL) return SQLITE_OK;
    int rc = rp_close_file(database);
    if (rc == SQLITE_OK) free_database(database);
    return rc;
}

static uint32_t frames_in(const rp_half *half) { return half->highest - half->base; }

void rp_get_statistics(rp_database *database, rp_statistics *out) {
    memset(out, 0, sizeof *out);
    pthread_mutex_lock(&database->apply);
    out->applied_index = database->applied_index;
    out->backfilled_index = database->backfilled_index;
    rp_view *committed = database->committed;
    out->committed_frames = frames_in(committed->current);
    out->backfilled_frames = rp_wal_index_nBackfill(&committed->index) - committed->current->base;
    out->retired_frames = frames_in(rp_view_other_half(committed));
    out->pages = rp_wal_index_header(&committed->index).nPage;
    out->table_size = atomic_load(&committed->index.size) + database->commit_capacity * sizeof(rp_commit) +
                      2 * sizeof(uint32_t) * database->checksums.capacity;
    pthread_mutex_lock(&database->overlay_mutex);
    out->captured_sequence = database->sequence;
    out->applied_sequence = database->applied_sequence;
    rp_view *overlay = database->overlay;
    if (overlay != NULL) {
        out->overlay_frames = rp_wal_index_mxFrame(&overlay->index) - overlay->current->base;
        out->retired_frames += frames_in(rp_view_other_half(overlay));
        out->table_size += atomic_load(&overlay->index.size);
    }
    out->table_size += 2 * sizeof(rp_frame) * (out->committed_frames + out->overlay_frames + out->retired_frames);
    out->uncut_pages = database->uncut == NULL ? 0 : database->uncut->count;
    out->batches_in_flight = database->batches_in_flight;
    pthread_mutex_unlock(&database->overlay_mutex);
    pthread_mutex_unlock(&database->apply);
    out->connections = atomic_load(&database->connections);
    out->spill_files = atomic_load(&database->spills);
    out->page_buffers = atomic_load(&database->live_pages);
    out->rejected_recoveries = atomic_load(&database->rejected_recoveries);
    out->rejected_frame_writes = atomic_load(&database->rejected_frame_writes);
}

uint32_t rp_header_pages(const uint8_t header[RP_HEADER_SIZE]) {
    bool is_whole = memcmp(header, rp_template_prefix, 24) == 0 && get4byte(header + 24) == get4byte(header + 92);
    return is_whole ? get4byte(header + 28) : 0;
}

bool rp_header_is_blank(const uint8_t header[RP_HEADER_SIZE]) {
    return memcmp(header, rp_template_prefix, 16) == 0 && get4byte(header + 28) == 1 &&
           get4byte(header + 60) == 0 &&          // user_version
           get4byte(header + 68) == 0 &&          // application_id
           header[103] == 0 && header[104] == 0; // tables
}

bool rp_is_blank(rp_database *database) {
    uint8_t header[RP_HEADER_SIZE];
    int64_t size = 0;
    return rp_file_exists(&database->file) && rp_file_size(&database->file, &size) == SQLITE_OK &&
           size == RP_PAGE_SIZE && rp_read_verified(database, header, sizeof header, 0, true) == SQLITE_OK &&
           rp_header_is_blank(header);
}

uint64_t rp_committed_digest(rp_database *database, bool *is_blank) {
    pthread_mutex_lock(&database->apply);
    uint64_t digest = database->checksums.digest;
    *is_blank = database->checksums.is_blank;
    pthread_mutex_unlock(&database->apply);
    return digest;
}

// MARK: Apply

void *rp_grow(void *array, size_t size, uint32_t count, uint32_t *capacity) {
    if (count < *capacity) return array;
    uint32_t larger = *capacity == 0 ? 64 : 2 * *capacity;
    void *moved = realloc(array, larger * size);
    if (moved != NULL) *capacity = larger;
    return moved;
}

// Reserves memory for `count` more frames, for their entry in `commits`, and for the checksums up to `last_page`, so
// that the following steps cannot fail.
static int reserve(rp_database *database, uint32_t count, uint32_t last_page) {
    rp_view *view = database->committed;
    int rc = rp_view_reserve(view, view->current, (uint64_t)frames_in(view->current) + count);
    if (rc == SQLITE_OK) rc = rp_checksums_reserve(&database->checksums, last_page);
    if (rc != SQLITE_OK) return rc;
    rp_commit *commits =
        rp_grow(database->commits, sizeof *commits, database->commit_count, &database->commit_capacity);
    if (commits == NULL) return SQLITE_NOMEM;
    database->commits = commits;
    return SQLITE_OK;
}

// Returns `false` for a page beyond the end of the database. Entries have such pages if redo or a snapshot begins with
// a file that is newer than they are, and that has shrunk. The entry that shrinks it is still to come, and after that,
// SQLite writes every page that it adds.
static bool is_needed(const rp_database *database, uint32_t pgno, uint32_t nPage) {
    return pgno <= nPage || database->keeps_pages_beyond_size;
}

// Makes the frames after mxFrame, up to `last`, visible to readers atomically.
static void publish(rp_database *database, uint64_t index, uint32_t mxFrame, uint32_t last, uint32_t nPage) {
    rp_view *view = database->committed;
    for (uint32_t i = mxFrame + 1; i <= last; i++) {
        rp_wal_index_append(&view->index, i, get4byte(rp_view_frame(view, i)->header));
    }
    rp_commit commit = {.index = index, .position = rp_position(view->current, last), .nPage = nPage};
    rp_checksums_apply(database, commit, mxFrame + 1);
    commit.digest = database->checksums.digest;
    rp_wal_index_publish(&view->index, last, nPage);
    database->commits[database->commit_count++] = commit;
    database->applied_index = index;
}

static int apply_batch(rp_database *database, rp_batch *batch, uint64_t index) {
    // If there is an overlay, only its own batches may be applied, in the order in which they were cut. Otherwise, any
    // batch may be applied.
    if (database->overlay != NULL && database->first_in_flight != batch) return SQLITE_MISUSE;
    WalIndexHdr header = rp_wal_index_header(&database->committed->index);
    uint32_t nPage = batch->nPage > 0 ? batch->nPage : header.nPage;
    int rc = reserve(database, batch->count, nPage);
    if (rc == SQLITE_OK) rc = rp_overlay_reserve_mark(database);
    if (rc != SQLITE_OK) return rc;

    uint32_t frame = header.mxFrame;
    for (uint32_t i = 0; i < batch->count; i++) {
        if (!is_needed(database, batch->pages[i].pgno, nPage)) continue;
        rp_view_set_frame(database->committed, ++frame, batch->pages[i].pgno, rp_page_retain(batch->pages[i].page));
    }
    publish(database, index, header.mxFrame, frame, nPage);
    if (batch->is_in_flight) {
        uint64_t position = rp_position(database->committed->current, frame);
        database->marks[database->mark_count++] = (rp_overlay_mark){position, batch->position};
        database->applied_sequence = batch->last_sequence;
        database->first_in_flight = batch->next;
        if (database->first_in_flight == NULL) database->last_in_flight = &database->first_in_flight;
        database->batches_in_flight--;
        batch->is_in_flight = false;
        batch->next = NULL;
        rp_batch_release(batch);
    }
    return SQLITE_OK;
}

int rp_apply_batch(rp_database *database, rp_batch *batch, uint64_t index) {
    pthread_mutex_lock(&database->apply);
    pthread_mutex_lock(&database->overlay_mutex);
    bool is_valid = batch->database == database && batch->slots == NULL && index > database->applied_index;
    int rc = is_valid ? apply_batch(database, batch, index) : SQLITE_MISUSE;
    pthread_mutex_unlock(&database->overlay_mutex);
    pthread_mutex_unlock(&database->apply);
    return rc;
}

static int apply_pages(
    rp_database *database, uint64_t index, uint32_t count, const rp_page_image *pages, uint32_t commit_size) {
    rp_view *view = database->committed;
    WalIndexHdr header = rp_wal_index_header(&view->index);
    uint32_t nPage = commit_size > 0 ? commit_size : header.nPage, last_page = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (pages[i].number == 0 || pages[i].number == LOCK_BYTE_PAGE) return SQLITE_CORRUPT;
        if (pages[i].number > last_page) last_page = pages[i].number;
        if (pages[i].number == 1 && commit_size == 0) nPage = get4byte((const uint8_t *)pages[i].bytes + 28);
    }
    if (nPage == 0) return SQLITE_CORRUPT;
    int rc = reserve(database, count, last_page < nPage ? last_page : nPage);
    uint32_t frame = header.mxFrame;
    for (uint32_t i = 0; i < count && rc == SQLITE_OK; i++) {
        if (!is_needed(database, pages[i].number, nPage)) continue;
        rp_page *page = rp_page_create(&database->live_pages);
        if (page == NULL) {
            rc = SQLITE_NOMEM;
            break;
        }
        memcpy(page->bytes, pages[i].bytes, RP_PAGE_SIZE);
        rp_view_set_frame(view, ++frame, pages[i].number, page);
    }
    if (rc == SQLITE_OK) {
        publish(database, index, header.mxFrame, frame, nPage);
    } else {
        rp_view_truncate(view, header.mxFrame);
    }
    return rc;
}

int rp_apply(
    rp_database *database, uint64_t index, uint32_t count, const rp_page_image *pages, uint32_t commit_size) {
    pthread_mutex_lock(&database->apply);
    pthread_mutex_lock(&database->overlay_mutex);
    bool is_follower = database->overlay == NULL;
    pthread_mutex_unlock(&database->overlay_mutex);
    int rc = SQLITE_MISUSE; // an overlay would lack these pages
    if (is_follower && index > database->applied_index) rc = apply_pages(database, index, count, pages, commit_size);
    pthread_mutex_unlock(&database->apply);
    return rc;
}
