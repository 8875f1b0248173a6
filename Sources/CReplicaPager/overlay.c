// The overlay, on which the transactions of one term run before they are replicated. It shares its pages with the
// committed view.

#include "internal.h"

// MARK: Building

static uint32_t append_batch(rp_view *view, uint32_t frame, rp_batch *batch) {
    for (uint32_t i = 0; i < batch->count; i++) {
        rp_batch_page_entry *entry = &batch->pages[i];
        entry->overlay_frame = 0;
        if (entry->pgno > batch->nPage) continue;
        frame = rp_view_append(view, frame, entry->pgno, entry->page);
        entry->overlay_frame = frame;
    }
    batch->position = rp_position(rp_view_other_half(view), frame);
    return frame;
}

int rp_overlay_reserve_mark(rp_database *database) {
    rp_overlay_mark *marks = rp_grow(database->marks, sizeof *marks, database->mark_count, &database->mark_capacity);
    if (marks == NULL) return SQLITE_NOMEM;
    database->marks = marks;
    return SQLITE_OK;
}

// Builds the overlay's WAL in its other half, from the committed frames that the file lacks, followed by the pending
// batches. Every page that a backfill copies into the file later is therefore in this WAL too, so a snapshot of the
// overlay never reads a page from the file while a backfill writes that page.
//
// The caller holds the apply and overlay mutexes and that of the view, and the other half is free.
static int build(rp_database *database, rp_view *overlay, uint64_t start) {
    rp_view *committed = database->committed;
    WalIndexHdr header = rp_wal_index_header(&committed->index);
    uint32_t nBackfill = rp_wal_index_nBackfill(&committed->index);
    uint64_t count = header.mxFrame - nBackfill;
    for (rp_batch *batch = database->first_in_flight; batch != NULL; batch = batch->next) count += batch->count;
    if (database->uncut != NULL) count += database->uncut->count;

    // First do everything that can fail.
    rp_half *half = rp_view_other_half(overlay);
    int rc = rp_view_reserve(overlay, half, count);
    if (rc == SQLITE_OK) rc = rp_overlay_reserve_mark(database);
    if (rc != SQLITE_OK) return rc;

    half->start = start;
    uint32_t frame = rp_view_append_unsaved(overlay, half->base), nPage = header.nPage;
    database->marks[database->mark_count++] = (rp_overlay_mark){
        .committed = rp_position(committed->current, header.mxFrame), .overlay = rp_position(half, frame)};
    for (rp_batch *batch = database->first_in_flight; batch != NULL; batch = batch->next) {
        frame = append_batch(overlay, frame, batch);
        nPage = batch->nPage;
    }
    if (database->uncut != NULL) {
        frame = append_batch(overlay, frame, database->uncut);
        nPage = database->uncut->nPage;
    }
    overlay->captured = frame;
    overlay->sequence = database->sequence;
    overlay->sequence_position = rp_position(half, frame);
    overlay->last_frame = half->base + MAXIMUM_FRAMES - (nBackfill - committed->current->base);
    rp_view_switch(overlay, frame, nPage);
    return SQLITE_OK;
}

int rp_overlay_begin(rp_database *database, uint64_t term) {
    rp_view *overlay = rp_view_create(database, RP_OVERLAY);
    if (overlay == NULL) return SQLITE_NOMEM;
    overlay->term = term;
    pthread_mutex_lock(&database->apply);
    pthread_mutex_lock(&database->overlay_mutex);
    int rc = database->overlay != NULL ? SQLITE_MISUSE : build(database, overlay, 0);
    if (rc == SQLITE_OK) database->overlay = overlay;
    pthread_mutex_unlock(&database->overlay_mutex);
    pthread_mutex_unlock(&database->apply);
    if (rc != SQLITE_OK) rp_view_release(overlay);
    return rc;
}

static int rebuild(rp_database *database, rp_view *overlay) {
    if (!rp_view_free_other_half(overlay)) return SQLITE_BUSY;
    pthread_mutex_lock(&overlay->mutex);
    // A new header would make SQLite treat the snapshot of a transaction as stale, although nothing was committed.
    bool is_busy = rp_is_in_transaction_locked(overlay);
    int rc = is_busy ? SQLITE_BUSY : build(database, overlay, rp_position(overlay->current, overlay->captured) + 1);
    pthread_mutex_unlock(&overlay->mutex);
    if (rc == SQLITE_OK) rp_view_free_other_half(overlay);
    return rc;
}

int rp_overlay_rebuild(rp_database *database) {
    pthread_mutex_lock(&database->apply);
    pthread_mutex_lock(&database->overlay_mutex);
    int rc = database->overlay == NULL ? RP_NOT_LEADER : rebuild(database, database->overlay);
    pthread_mutex_unlock(&database->overlay_mutex);
    pthread_mutex_unlock(&database->apply);
    return rc;
}

// MARK: Doom

void rp_overlay_doom_locked(rp_database *database) {
    rp_view *overlay = database->overlay;
    if (overlay == NULL) return;
    atomic_store_explicit(&overlay->doomed, true, memory_order_release);
    while (database->first_in_flight != NULL) {
        rp_batch *batch = database->first_in_flight;
        database->first_in_flight = batch->next;
        batch->is_in_flight = false;
        rp_batch_release(batch);
    }
    database->last_in_flight = &database->first_in_flight;
    database->batches_in_flight = 0;
    rp_batch_release(database->uncut);
    database->uncut = NULL;
    database->mark_count = 0;
    database->overlay = NULL;
    // Idle connections can keep the overlay for a long time. Its pages would count against the limit for memory, which
    // no checkpoint could then meet, and its spill files may be on a full disk.
    uint64_t captured = rp_position(overlay->current, overlay->captured);
    for (int i = 0; i < 2; i++) rp_view_shed(overlay, &overlay->halves[i], captured);
    rp_view_release(overlay); // its connections still retain it
}

void rp_overlay_doom(rp_database *database) {
    pthread_mutex_lock(&database->overlay_mutex);
    rp_overlay_doom_locked(database);
    pthread_mutex_unlock(&database->overlay_mutex);
}

// MARK: Gates and limits

int rp_connection_gate(sqlite3 *connection, uint64_t *sequence) {
    rp_main_file *file = rp_main_file_of(connection);
    if (file == NULL || file->view->kind != RP_OVERLAY) return SQLITE_MISUSE;
    *sequence = file->snapshot.sequence;
    return rp_view_is_doomed(file->view) ? RP_NOT_LEADER : SQLITE_OK;
}

bool rp_connection_is_outdated(sqlite3 *connection) {
    rp_main_file *file = rp_main_file_of(connection);
    return file != NULL && file->view->kind == RP_OVERLAY && rp_snapshot_is_outdated(file->view, &file->snapshot);
}

rp_commits rp_connection_take_commits(sqlite3 *connection) {
    rp_main_file *file = rp_main_file_of(connection);
    if (file == NULL) return (rp_commits){0};
    rp_commits commits = file->commits;
    file->commits = (rp_commits){0};
    return commits;
}

// Returns the last committed position that a backfill may copy without changing what the overlay's snapshots see. A
// snapshot at or above a mark has every page up to that mark in its own WAL. A doomed overlay sets no limit, because
// its connections return errors instead of pages.
uint64_t rp_overlay_backfill_limit(rp_database *database) {
    if (database->overlay == NULL || RP_DEFECT == DEFECT_OVERLAY_MARKS_IGNORED) return NO_SNAPSHOT;
    uint64_t held = rp_oldest_snapshot(database->overlay);
    for (uint32_t i = database->mark_count; i > 0; i--) {
        if (database->marks[i - 1].overlay <= held) return database->marks[i - 1].committed;
    }
    return 0;
}
