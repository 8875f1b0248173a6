// Copies of a database, which contain its committed pages as they are when the copy begins. A copy holds a read mark,
// as a reader of SQLite does, but it needs no connection.

#include <stdlib.h>

#include "internal.h"

struct rp_copy {
    rp_database *database;
    rp_lock_holder locks;
    uint32_t nPage;
    uint32_t count;
    struct copied_page {
        uint32_t pgno;
        uint32_t frame;
        rp_page *page; // NULL if the file has it
    } *pages;          // in ascending order of pgno, then frame
};

// Locks a read mark for the snapshot that ends at mxFrame, like walTryBeginRead(). The caller holds the apply mutex, so
// the snapshot is the newest one. Returns SQLITE_BUSY if older snapshots use all marks.
static int lock_mark(rp_wal_index *index, rp_lock_holder *holder, uint32_t mxFrame) {
    WalCkptInfo *info = rp_wal_index_ckpt_info(index);
    int slot = 0;
    pthread_mutex_lock(&index->mutex);
    for (int i = 1; i < WAL_NREADER; i++) {
        uint8_t lock = (uint8_t)(1u << WAL_READ_LOCK(i));
        if (index->exclusive & lock) continue;
        bool matches = __atomic_load_n(&info->aReadMark[i], __ATOMIC_RELAXED) == mxFrame;
        if (matches || (slot == 0 && index->shared[WAL_READ_LOCK(i)] == 0)) slot = i;
        if (matches) break;
    }
    if (slot > 0) {
        __atomic_store_n(&info->aReadMark[slot], mxFrame, __ATOMIC_RELAXED);
        index->shared[WAL_READ_LOCK(slot)]++;
        holder->shared |= (uint8_t)(1u << WAL_READ_LOCK(slot));
    }
    pthread_mutex_unlock(&index->mutex);
    return slot > 0 ? SQLITE_OK : SQLITE_BUSY;
}

static int by_page_and_frame(const void *a, const void *b) {
    const struct copied_page *x = a, *y = b;
    if (x->pgno != y->pgno) return x->pgno < y->pgno ? -1 : 1;
    return x->frame < y->frame ? -1 : x->frame > y->frame;
}

int rp_copy_begin(rp_database *database, rp_copy **out) {
    *out = NULL;
    if (rp_is_damaged(database)) return RP_DAMAGED;
    rp_view *view = database->committed;
    rp_copy *copy = calloc(1, sizeof *copy);
    if (copy == NULL) return SQLITE_NOMEM;
    copy->database = database;
    pthread_mutex_lock(&database->apply);
    WalIndexHdr header = rp_wal_index_header(&view->index);
    int rc = SQLITE_OK;
    copy->pages = malloc((size_t)(header.mxFrame + 1) * sizeof *copy->pages);
    if (copy->pages == NULL) rc = SQLITE_NOMEM;
    if (rc == SQLITE_OK) rc = lock_mark(&view->index, &copy->locks, header.mxFrame);
    if (rc == SQLITE_OK) {
        atomic_fetch_add(&database->connections, 1); // keeps the database open
        copy->nPage = header.nPage;
        copy->count = header.mxFrame;
        for (uint32_t i = 0; i < header.mxFrame; i++) {
            rp_frame *frame = rp_view_frame(view, i + 1);
            rp_page *page = atomic_load_explicit(&frame->page, memory_order_acquire);
            if (page != NULL) rp_page_retain(page);
            copy->pages[i] = (struct copied_page){get4byte(frame->header), i + 1, page};
        }
    }
    pthread_mutex_unlock(&database->apply);
    if (rc != SQLITE_OK) {
        free(copy->pages);
        free(copy);
        return rc;
    }
    qsort(copy->pages, copy->count, sizeof *copy->pages, by_page_and_frame);
    *out = copy;
    return SQLITE_OK;
}

uint32_t rp_copy_page_count(const rp_copy *copy) {
    return copy->nPage;
}

// Returns the newest frame of a page, or NULL if the page is only in the file.
static const struct copied_page *newest(const rp_copy *copy, uint32_t pgno) {
    uint32_t low = 0, high = copy->count; // the first entry of a later page is between them
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (copy->pages[middle].pgno <= pgno) low = middle + 1;
        else high = middle;
    }
    return low > 0 && copy->pages[low - 1].pgno == pgno ? &copy->pages[low - 1] : NULL;
}

int rp_copy_read(const rp_copy *copy, uint32_t first, uint32_t count, void *bytes) {
    uint8_t *to = bytes;
    for (uint32_t pgno = first; pgno < first + count; pgno++, to += RP_PAGE_SIZE) {
        const struct copied_page *found = newest(copy, pgno);
        if (found != NULL && found->page != NULL) {
            int rc = rp_page_read(found->page, to);
            if (rc != SQLITE_OK) return rc;
            continue;
        }
        // A backfill writes only pages that the snapshot has in memory, so this page does not change.
        int64_t offset = (int64_t)(pgno - 1) * RP_PAGE_SIZE;
        int rc = rp_read_verified(copy->database, to, RP_PAGE_SIZE, offset, true);
        if (rc != SQLITE_OK) return rc;
    }
    return SQLITE_OK;
}

void rp_copy_end(rp_copy *copy) {
    if (copy == NULL) return;
    rp_wal_index *index = &copy->database->committed->index;
    for (int i = 1; i < WAL_NREADER; i++) {
        if (copy->locks.shared >> WAL_READ_LOCK(i) & 1) rp_wal_index_unlock(index, &copy->locks, WAL_READ_LOCK(i), 1);
    }
    for (uint32_t i = 0; i < copy->count; i++) rp_page_release(copy->pages[i].page);
    free(copy->pages);
    atomic_fetch_sub(&copy->database->connections, 1);
    free(copy);
}
