// The open snapshots of a view.
//
// SQLite has four read marks, which its readers must share, and which can only describe one range of frames. The pager
// therefore records each snapshot itself. It never lets SQLite change a mark, so all of them stay 0, which suits every
// reader.

#include "internal.h"

static uint64_t newest_position(rp_view *view) {
    return rp_position(view->current, rp_wal_index_mxFrame(&view->index));
}

// SQLite reads the header of the WAL-index, acquires a READ lock, and starts again unless the header is still the same
// (walTryBeginRead). The header at the time of the lock is therefore exactly that of the snapshot.
//
// SQLite first publishes the header of a transaction. The transaction is captured and numbered later, when SQLite
// releases the WRITE lock. A snapshot that opens in between contains it, and no other can get the next number.
void rp_snapshot_open(rp_view *view, rp_snapshot *snapshot) {
    RP_REQUIRE(snapshot->half == NULL);
    pthread_mutex_lock(&view->mutex);
    uint64_t position = newest_position(view);
    bool has_uncaptured = position > view->sequence_position && RP_DEFECT != DEFECT_GATE_MISSES_UNCAPTURED;
    uint64_t sequence = view->sequence + (has_uncaptured ? 1 : 0);
    *snapshot = (rp_snapshot){view->current, position, sequence, view->snapshots, &view->snapshots};
    if (snapshot->next != NULL) snapshot->next->link = &snapshot->next;
    view->snapshots = snapshot;
    pthread_mutex_unlock(&view->mutex);
}

void rp_snapshot_close(rp_view *view, rp_snapshot *snapshot) {
    if (snapshot->half == NULL) return;
    pthread_mutex_lock(&view->mutex);
    *snapshot->link = snapshot->next;
    if (snapshot->next != NULL) snapshot->next->link = snapshot->link;
    snapshot->half = NULL;
    pthread_mutex_unlock(&view->mutex);
}

// Numbers the transaction that a writer has just committed, and records that the writer sees it. Returns `true` if no
// other snapshot is open.
bool rp_snapshot_advance(rp_view *view, rp_snapshot *snapshot, uint64_t sequence) {
    pthread_mutex_lock(&view->mutex);
    view->sequence_position = snapshot->position = newest_position(view);
    view->sequence = snapshot->sequence = sequence;
    bool is_alone = view->snapshots == snapshot && snapshot->next == NULL;
    pthread_mutex_unlock(&view->mutex);
    return is_alone;
}

bool rp_snapshot_is_outdated(rp_view *view, const rp_snapshot *snapshot) {
    pthread_mutex_lock(&view->mutex);
    bool is_outdated = snapshot->half != NULL && snapshot->sequence < view->sequence;
    pthread_mutex_unlock(&view->mutex);
    return is_outdated;
}

uint64_t rp_oldest_snapshot(rp_view *view) {
    uint64_t oldest = NO_SNAPSHOT;
    pthread_mutex_lock(&view->mutex);
    for (const rp_snapshot *snapshot = view->snapshots; snapshot != NULL; snapshot = snapshot->next) {
        if (snapshot->position < oldest) oldest = snapshot->position;
    }
    pthread_mutex_unlock(&view->mutex);
    return oldest;
}

bool rp_has_snapshot_in(rp_view *view, const rp_half *half) {
    pthread_mutex_lock(&view->mutex);
    const rp_snapshot *snapshot = view->snapshots;
    while (snapshot != NULL && snapshot->half != half) snapshot = snapshot->next;
    pthread_mutex_unlock(&view->mutex);
    return snapshot != NULL;
}

// Returns `true` if a connection writes, or can begin to write because nothing was committed since it first read.
bool rp_is_in_transaction_locked(rp_view *view) {
    if (view->is_write_locked) return true;
    const rp_snapshot *snapshot = view->snapshots;
    while (snapshot != NULL && snapshot->position != newest_position(view)) snapshot = snapshot->next;
    return snapshot != NULL;
}
