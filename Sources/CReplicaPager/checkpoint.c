// Checkpoints the committed view. This corresponds to walCheckpoint() and walRestartLog() in SQLite's wal.c, for a WAL
// in memory and with the additional limits of a replicated database.

#include <stdlib.h>
#include <time.h>

#include "internal.h"

// MARK: Limits

// Returns the newest entry whose frames end at or before mxFrame and whose index is at most `limit`, or NULL if there
// is none.
static const rp_commit *newest_commit(rp_database *database, uint32_t mxFrame, uint64_t limit) {
    for (uint32_t i = database->commit_count; i > 0; i--) {
        const rp_commit *commit = &database->commits[i - 1];
        if (commit->mxFrame <= mxFrame && commit->index <= limit) return commit;
    }
    return NULL;
}

// Prepares a backfill like walCheckpoint(), but in one step. Lowers *mxFrame to the oldest read mark in use, and resets
// older marks that are not in use. Locks READ(0) exclusively, because readers with that lock ignore the WAL and would
// see the file change. Readers that start later use the newest snapshot, which contains all frames up to *mxFrame.
// Returns SQLITE_BUSY if a reader holds READ(0).
static int exclude_file_readers(rp_wal_index *index, uint32_t *mxFrame) {
    WalCkptInfo *info = rp_wal_index_ckpt_info(index);
    pthread_mutex_lock(&index->mutex);
    bool is_free = index->shared[WAL_READ_LOCK(0)] == 0 && !(index->exclusive & 1 << WAL_READ_LOCK(0));
    for (int i = 1; i < WAL_NREADER && is_free; i++) {
        uint32_t mark = __atomic_load_n(&info->aReadMark[i], __ATOMIC_RELAXED);
        if (mark >= *mxFrame) continue;
        if (index->shared[WAL_READ_LOCK(i)] > 0 || (index->exclusive & 1 << WAL_READ_LOCK(i))) {
            if (RP_DEFECT != DEFECT_COMMITTED_MARKS_IGNORED) *mxFrame = mark;
        } else {
            __atomic_store_n(&info->aReadMark[i], i == 1 ? *mxFrame : READMARK_NOT_USED, __ATOMIC_RELAXED);
        }
    }
    if (is_free) index->exclusive |= 1 << WAL_READ_LOCK(0);
    pthread_mutex_unlock(&index->mutex);
    return is_free ? SQLITE_OK : SQLITE_BUSY;
}

int rp_backfill_begin(rp_database *database, uint64_t limit, uint64_t *index) {
    rp_wal_index *wal_index = &database->committed->index;
    if (RP_DEFECT == DEFECT_BACKFILL_PAST_LIMIT) limit = UINT64_MAX;
    pthread_mutex_lock(&database->apply);
    // A checkpoint would record the digest of the damaged database as the right one.
    int rc = database->backfill.is_active ? SQLITE_MISUSE : rp_is_damaged(database) ? RP_DAMAGED : SQLITE_OK;
    pthread_mutex_lock(&database->overlay_mutex);
    uint32_t mxFrame = rp_overlay_backfill_limit(database);
    pthread_mutex_unlock(&database->overlay_mutex);

    const rp_commit *commit = rc == SQLITE_OK ? newest_commit(database, mxFrame, limit) : NULL;
    if (rc == SQLITE_OK && commit == NULL) rc = SQLITE_DONE;
    if (rc == SQLITE_OK) {
        mxFrame = commit->mxFrame;
        rc = exclude_file_readers(wal_index, &mxFrame);
    }
    if (rc == SQLITE_OK) {
        commit = newest_commit(database, mxFrame, limit);
        if (commit == NULL) {
            rp_wal_index_unlock_all(wal_index, 1 << WAL_READ_LOCK(0));
            rc = SQLITE_DONE;
        }
    }
    if (rc == SQLITE_OK) {
        database->backfill.is_active = true;
        database->backfill.target = *commit;
        // Like SQLite, truncate the file only if the backfill copies the whole WAL. Later entries may have enlarged the
        // database again.
        database->backfill.truncates = commit->mxFrame == rp_wal_index_mxFrame(wal_index);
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

// Copies the newest image of each page. Frames between nBackfill and the target do not change, and keep their pages,
// until rp_backfill_end.
static int copy_pages(rp_database *database, uint64_t *order, uint32_t nBackfill) {
    rp_view *view = database->committed;
    rp_commit target = database->backfill.target;
    uint32_t count = target.mxFrame - nBackfill;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t frame = nBackfill + 1 + i;
        order[i] = (uint64_t)get4byte(rp_view_frame(view, frame)->header) << 32 | frame;
    }
    qsort(order, count, sizeof *order, by_page_and_frame);
    uint8_t image[RP_PAGE_SIZE];
    for (uint32_t i = 0, written = 0; i < count; i++) {
        uint32_t pgno = (uint32_t)(order[i] >> 32), frame = (uint32_t)order[i];
        if (pgno > target.nPage) break;
        if (i + 1 < count && order[i + 1] >> 32 == pgno) continue;
        rp_page *page = atomic_load_explicit(&rp_view_frame(view, frame)->page, memory_order_acquire);
        int rc = page->slot > 0 ? rp_page_read(page, image) : SQLITE_OK;
        if (rc != SQLITE_OK) return rc;
        rp_checksums_set_stored(&database->checksums, pgno, CHANGING);
        rc = rp_file_write_page(&database->file, pgno, page->slot > 0 ? image : page->bytes);
        if (rc == SQLITE_OK && ++written % RP_STEP_PAGES == 0) rc = rp_file_sync(&database->file);
        if (rc != SQLITE_OK) return rc;
        uint32_t checksum = rp_image_checksum(page, pgno);
        rp_checksums_set_stored(&database->checksums, pgno, checksum);
    }
    rp_checksums_set_stored_pages(&database->checksums, target.nPage);
    return SQLITE_OK;
}

int rp_backfill_run(rp_database *database) {
    if (!database->backfill.is_active) return SQLITE_MISUSE;
    int rc = rp_file_create(&database->file);
    if (rc != SQLITE_OK) return rc;
    uint32_t nBackfill = rp_wal_index_nBackfill(&database->committed->index);
    rp_commit target = database->backfill.target;
    uint64_t *order = malloc((size_t)(target.mxFrame - nBackfill) * sizeof *order);
    if (order == NULL) return SQLITE_NOMEM;
    rc = copy_pages(database, order, nBackfill);
    if (rc == SQLITE_OK && database->backfill.truncates) rc = rp_file_truncate(&database->file, target.nPage);
    if (rc == SQLITE_OK) rc = rp_file_sync(&database->file);
    if (rc == SQLITE_OK) rp_checksum_file_write(&database->checksums, target, order, target.mxFrame - nBackfill);
    free(order);
    return rc;
}

static void drop_backfilled(rp_database *database, uint32_t nBackfill) {
    uint32_t dropped = 0;
    while (dropped < database->commit_count && database->commits[dropped].mxFrame <= nBackfill) dropped++;
    database->commit_count -= dropped;
    for (uint32_t i = 0; i < database->commit_count; i++) database->commits[i] = database->commits[i + dropped];

    pthread_mutex_lock(&database->overlay_mutex);
    uint32_t kept = 0; // index of the newest mark that the file has reached
    while (kept + 1 < database->mark_count && database->marks[kept + 1].committed <= nBackfill) kept++;
    database->mark_count -= kept;
    for (uint32_t i = 0; i < database->mark_count; i++) database->marks[i] = database->marks[i + kept];
    pthread_mutex_unlock(&database->overlay_mutex);
}

// A backfill that fails halfway is harmless, because every page that it wrote is also in the WAL, where all snapshots
// find it.
void rp_backfill_end(rp_database *database, bool completed) {
    rp_wal_index *index = &database->committed->index;
    pthread_mutex_lock(&database->apply);
    if (database->backfill.is_active) {
        rp_commit target = database->backfill.target;
        if (completed) {
            WalCkptInfo *info = rp_wal_index_ckpt_info(index);
            __atomic_store_n(&info->nBackfillAttempted, target.mxFrame, __ATOMIC_RELAXED);
            __atomic_store_n(&info->nBackfill, target.mxFrame, __ATOMIC_RELEASE);
            database->backfilled_index = target.index;
            drop_backfilled(database, target.mxFrame);
        }
        database->backfill.is_active = false;
        rp_wal_index_unlock_all(index, 1 << WAL_READ_LOCK(0));
    }
    pthread_mutex_unlock(&database->apply);
}

// MARK: Reset

static bool try_lock_all_within(rp_wal_index *index, uint8_t slots, uint32_t microseconds) {
    struct timespec began, now, pause = {.tv_nsec = 20000};
    clock_gettime(CLOCK_MONOTONIC, &began);
    while (!rp_wal_index_try_lock_all(index, slots)) {
        clock_gettime(CLOCK_MONOTONIC, &now);
        int64_t passed = (int64_t)(now.tv_sec - began.tv_sec) * 1000000 + (now.tv_nsec - began.tv_nsec) / 1000;
        if (passed >= microseconds) return false;
        nanosleep(&pause, NULL);
    }
    return true;
}

// Resets the WAL. This function holds the apply mutex, so no entries are applied while it runs.
//
// All frames must already be in the file. New readers therefore use READ(0), and READ(1) to READ(4) are released when
// the earlier readers finish. As a result, a steady stream of short reads cannot prevent the reset.
int rp_reset(rp_database *database, uint32_t maximum_wait) {
    rp_view *view = database->committed;
    const uint8_t slots = WAL_READ_LOCKS & ~(1u << WAL_READ_LOCK(0));
    pthread_mutex_lock(&database->apply);
    WalIndexHdr header = rp_wal_index_header(&view->index);
    int rc = SQLITE_OK;
    if (header.mxFrame > 0) {
        bool is_complete = !database->backfill.is_active && rp_wal_index_nBackfill(&view->index) == header.mxFrame;
        if (is_complete && try_lock_all_within(&view->index, slots, maximum_wait)) {
            rp_view_truncate(view, 0);
            rp_view_trim(view, 0);
            rp_wal_index_reset_ckpt_info(&view->index, 0);
            rp_wal_index_publish(&view->index, 0, header.nPage);
            rp_wal_index_unlock_all(&view->index, slots);
            pthread_mutex_lock(&database->overlay_mutex);
            if (database->mark_count > 0) {
                // The file now contains the pages of all overlay frames up to the newest mark.
                database->marks[0] = (rp_overlay_mark){0, database->marks[database->mark_count - 1].overlay};
                database->mark_count = 1;
            }
            pthread_mutex_unlock(&database->overlay_mutex);
        } else {
            rc = SQLITE_BUSY;
        }
    }
    pthread_mutex_unlock(&database->apply);
    return rc;
}

void rp_shed(rp_database *database) {
    rp_view *committed = database->committed;
    pthread_mutex_lock(&database->apply);
    uint32_t nBackfill = rp_wal_index_nBackfill(&committed->index);
    bool defect = RP_DEFECT == DEFECT_SHED_PAST_BACKFILL && !database->backfill.is_active;
    rp_view_shed(committed, defect ? rp_wal_index_mxFrame(&committed->index) : nBackfill);
    pthread_mutex_lock(&database->overlay_mutex);
    for (uint32_t i = database->mark_count; i > 0; i--) {
        if (database->marks[i - 1].committed > nBackfill) continue;
        rp_view_shed(database->overlay, database->marks[i - 1].overlay);
        break;
    }
    pthread_mutex_unlock(&database->overlay_mutex);
    pthread_mutex_unlock(&database->apply);
}
