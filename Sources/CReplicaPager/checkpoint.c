// Checkpoints the committed view. This corresponds to walCheckpoint() and walRestartLog() in SQLite's wal.c, for a WAL
// in memory and with the additional limits of a replicated database.

#include <stdlib.h>

#include "internal.h"

// MARK: Limits

// Returns the newest entry whose frames end at or before `position` and whose index is at most `limit`, or NULL if
// there is none.
static const rp_commit *newest_commit(rp_database *database, uint64_t position, uint64_t limit) {
    for (uint32_t i = database->commit_count; i > 0; i--) {
        const rp_commit *commit = &database->commits[i - 1];
        if (commit->position <= position && commit->index <= limit) return commit;
    }
    return NULL;
}

// Snapshots that open later contain all frames up to the target, so they do not read the pages that change from the
// file.
int rp_backfill_begin(rp_database *database, uint64_t limit, uint64_t *index) {
    if (RP_DEFECT == DEFECT_BACKFILL_PAST_LIMIT) limit = UINT64_MAX;
    pthread_mutex_lock(&database->apply);
    // A checkpoint would record the digest of the damaged database as the right one.
    int rc = database->backfill.is_active ? SQLITE_MISUSE : rp_is_damaged(database) ? RP_DAMAGED : SQLITE_OK;
    pthread_mutex_lock(&database->overlay_mutex);
    uint64_t position = rp_overlay_backfill_limit(database);
    pthread_mutex_unlock(&database->overlay_mutex);
    uint64_t oldest = rp_oldest_snapshot(database->committed);
    if (oldest < position && RP_DEFECT != DEFECT_COMMITTED_MARKS_IGNORED) position = oldest;

    const rp_commit *commit = rc == SQLITE_OK ? newest_commit(database, position, limit) : NULL;
    if (rc == SQLITE_OK && commit == NULL) rc = SQLITE_DONE;
    if (rc == SQLITE_OK) {
        database->backfill.is_active = true;
        database->backfill.target = *commit;
        *index = commit->index;
    }
    pthread_mutex_unlock(&database->apply);
    return rc;
}

uint64_t rp_backfill_digest(rp_database *database) { return database->backfill.target.digest; }

// MARK: Copying

// Compares page numbers (upper half), then frame numbers (lower half). After sorting, the last frame of each page is
// the newest one.
static int by_page_and_frame(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

// Returns the frames between nBackfill and the target in that order, or NULL if out of memory. They do not change, and
// keep their pages, until rp_backfill_end.
static uint64_t *sorted_frames(rp_database *database, uint32_t *count) {
    rp_view *view = database->committed;
    uint32_t nBackfill = rp_wal_index_nBackfill(&view->index);
    *count = rp_frame_at(view->current, database->backfill.target.position) - nBackfill;
    uint64_t *order = malloc(((size_t)*count + 1) * sizeof *order);
    if (order == NULL) return NULL;
    for (uint32_t i = 0; i < *count; i++) {
        uint32_t frame = nBackfill + 1 + i;
        order[i] = (uint64_t)get4byte(rp_view_frame(view, frame)->header) << 32 | frame;
    }
    qsort(order, *count, sizeof *order, by_page_and_frame);
    return order;
}

// Copies the newest image of each page.
static int copy_pages(rp_database *database, const uint64_t *order, uint32_t count) {
    rp_view *view = database->committed;
    rp_commit target = database->backfill.target;
    uint8_t image[RP_PAGE_SIZE];
    for (uint32_t i = 0, written = 0; i < count; i++) {
        uint32_t pgno = (uint32_t)(order[i] >> 32), frame = (uint32_t)order[i];
        if (pgno > target.nPage) break;
        if (i + 1 < count && order[i + 1] >> 32 == pgno) continue;
        rp_page *page = atomic_load_explicit(&rp_view_frame(view, frame)->page, memory_order_acquire);
        RP_REQUIRE(page != NULL);
        int rc = page->slot > 0 ? rp_page_read(page, image) : SQLITE_OK;
        if (rc != SQLITE_OK) return rc;
        if (!rp_checksums_set_stored(database, pgno, CHANGING)) return RP_DAMAGED;
        rc = rp_file_write_page(&database->file, pgno, page->slot > 0 ? image : page->bytes);
        if (rc == SQLITE_OK && ++written % RP_STEP_PAGES == 0) rc = rp_file_sync(&database->file);
        if (rc != SQLITE_OK) return rc;
        uint32_t checksum = rp_image_checksum(page, pgno);
        rp_checksums_set_stored(database, pgno, checksum);
    }
    rp_checksums_set_stored_pages(&database->checksums, target.nPage);
    return SQLITE_OK;
}

void rp_backfill_trust_directory(rp_database *database) {
    if (rp_file_exists(&database->file)) database->file.is_directory_synced = true;
}

int rp_backfill_run(rp_database *database) {
    if (!database->backfill.is_active) return SQLITE_MISUSE;
    int rc = rp_file_create(&database->file);
    if (rc != SQLITE_OK) return rc;
    rp_commit target = database->backfill.target;
    uint32_t count;
    uint64_t *order = sorted_frames(database, &count);
    if (order == NULL) return SQLITE_NOMEM;
    rc = copy_pages(database, order, count);
    // If later entries have enlarged the database again, they contain all pages that they have added.
    if (rc == SQLITE_OK) rc = rp_file_truncate(&database->file, target.nPage);
    if (rc == SQLITE_OK) rc = rp_file_sync(&database->file);
    if (rc == SQLITE_OK) rp_checksum_file_write(&database->checksums, target, order, count);
    free(order);
    return rc;
}

// Keeps later backfills from ending at an entry before `index`.
static void drop_commits(rp_database *database, uint64_t index) {
    uint32_t dropped = 0;
    while (dropped < database->commit_count && database->commits[dropped].index < index) dropped++;
    database->commit_count -= dropped;
    for (uint32_t i = 0; i < database->commit_count; i++) database->commits[i] = database->commits[i + dropped];
}

// Every snapshot contains the target, so none reads a frame that a newer one up to the target supersedes. Such a frame
// shares the newer image instead of losing its own, so that resets, overlays, and copies need not know about it.
uint32_t rp_backfill_thin(rp_database *database) {
    uint32_t count, rewritten = 0;
    uint64_t *order = database->backfill.is_active ? sorted_frames(database, &count) : NULL;
    if (order == NULL) return 0;
    pthread_mutex_lock(&database->checksums.mutex);
    uint32_t stored_pages = database->checksums.stored_pages;
    pthread_mutex_unlock(&database->checksums.mutex);
    pthread_mutex_lock(&database->apply);
    rp_page *newest = NULL;
    for (uint32_t i = count; i-- > 0;) {
        rp_frame *frame = rp_view_frame(database->committed, (uint32_t)order[i]);
        rp_page *page = atomic_load_explicit(&frame->page, memory_order_acquire);
        if (i + 1 == count || order[i + 1] >> 32 != order[i] >> 32) {
            newest = page;
            rewritten += order[i] >> 32 <= stored_pages;
        } else if (page != newest) {
            atomic_store_explicit(&frame->page, rp_page_retain(newest), memory_order_release);
            rp_page_release(page);
        }
    }
    drop_commits(database, database->backfill.target.index);
    pthread_mutex_unlock(&database->apply);
    free(order);
    return rewritten;
}

static void drop_backfilled(rp_database *database, rp_commit target) {
    drop_commits(database, target.index + 1);

    pthread_mutex_lock(&database->overlay_mutex);
    uint32_t kept = 0; // index of the newest mark that the file has reached
    while (kept + 1 < database->mark_count && database->marks[kept + 1].committed <= target.position) kept++;
    // The newer of two marks for the same entry can belong to a half that the oldest snapshot does not use.
    while (kept > 0 && database->marks[kept - 1].committed == database->marks[kept].committed) kept--;
    database->mark_count -= kept;
    for (uint32_t i = 0; i < database->mark_count; i++) database->marks[i] = database->marks[i + kept];
    pthread_mutex_unlock(&database->overlay_mutex);
}

// A backfill that fails halfway is harmless, because every page that it wrote is also in the WAL, where all snapshots
// find it.
void rp_backfill_end(rp_database *database, bool completed) {
    rp_view *view = database->committed;
    pthread_mutex_lock(&database->apply);
    if (database->backfill.is_active && completed) {
        rp_commit target = database->backfill.target;
        rp_wal_index_set_nBackfill(&view->index, rp_frame_at(view->current, target.position));
        database->backfilled_index = target.index;
        drop_backfilled(database, target);
    }
    database->backfill.is_active = false;
    if (atomic_load(&database->file.refuses_changes)) rp_file_close(&database->file);
    pthread_mutex_unlock(&database->apply);
}

// MARK: Freeing memory

static int reset(rp_database *database, rp_view *view) {
    if (!rp_view_free_other_half(view) || database->backfill.is_active) return SQLITE_BUSY;
    WalIndexHdr header = rp_wal_index_header(&view->index);
    uint32_t nBackfill = rp_wal_index_nBackfill(&view->index);
    uint32_t saved = nBackfill - view->current->base, unsaved = header.mxFrame - nBackfill;
    // Never copy more frames than this frees.
    if (saved == 0 || saved < unsaved) return SQLITE_OK;
    rp_half *half = rp_view_other_half(view);
    int rc = rp_view_reserve(view, half, unsaved);
    if (rc != SQLITE_OK) return rc;
    half->start = rp_position(view->current, nBackfill);
    uint32_t mxFrame = rp_view_append_unsaved(view, half->base);
    pthread_mutex_lock(&view->mutex);
    rp_view_switch(view, mxFrame, header.nPage);
    pthread_mutex_unlock(&view->mutex);
    rp_view_free_other_half(view);
    return SQLITE_OK;
}

int rp_reset(rp_database *database) {
    pthread_mutex_lock(&database->apply);
    int rc = reset(database, database->committed);
    pthread_mutex_unlock(&database->apply);
    return rc;
}

void rp_shed(rp_database *database) {
    rp_view *committed = database->committed;
    pthread_mutex_lock(&database->apply);
    uint64_t saved = rp_position(committed->current, rp_wal_index_nBackfill(&committed->index));
    uint64_t newest = rp_position(committed->current, rp_wal_index_mxFrame(&committed->index));
    bool defect = RP_DEFECT == DEFECT_SHED_PAST_BACKFILL && !database->backfill.is_active;
    for (int i = 0; i < 2; i++) rp_view_shed(committed, &committed->halves[i], defect ? newest : saved);
    pthread_mutex_lock(&database->overlay_mutex);
    rp_view *overlay = database->overlay;
    if (overlay != NULL) rp_view_free_other_half(overlay);
    for (uint32_t i = 0; i < database->mark_count && database->marks[i].committed <= saved; i++) {
        // Above its own marks, the other half can have frames that are not committed.
        uint64_t position = database->marks[i].overlay;
        bool is_current = position >= overlay->current->start;
        rp_view_shed(overlay, is_current ? overlay->current : rp_view_other_half(overlay), position);
    }
    pthread_mutex_unlock(&database->overlay_mutex);
    pthread_mutex_unlock(&database->apply);
}
