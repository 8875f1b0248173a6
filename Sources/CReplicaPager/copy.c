// Copies of a database, which contain its committed pages as they are when the copy begins. A copy has a snapshot,
// as a reader of SQLite does, but it needs no connection.

#include <stdlib.h>

#include "internal.h"

struct rp_copy {
    rp_database *database;
    rp_snapshot snapshot;
    rp_copy_state state;
    uint32_t count;
    struct copied_page {
        uint32_t pgno;
        uint32_t frame;
        rp_page *page;
    } *pages; // in ascending order of pgno, then frame
};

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
    uint32_t nBackfill = rp_wal_index_nBackfill(&view->index);
    copy->state = (rp_copy_state){
        .index = database->applied_index,
        .digest = database->checksums.digest,
        .pages = header.nPage,
        .is_blank = database->checksums.is_blank,
    };
    copy->count = header.mxFrame - nBackfill;
    copy->pages = malloc((size_t)(copy->count + 1) * sizeof *copy->pages);
    if (copy->pages != NULL) {
        rp_snapshot_open(view, &copy->snapshot);
        atomic_fetch_add(&database->connections, 1); // keeps the database open
        for (uint32_t i = 0; i < copy->count; i++) {
            rp_frame *frame = rp_view_frame(view, nBackfill + 1 + i);
            rp_page *page = rp_page_retain(atomic_load_explicit(&frame->page, memory_order_acquire));
            copy->pages[i] = (struct copied_page){get4byte(frame->header), i, page};
        }
    }
    pthread_mutex_unlock(&database->apply);
    if (copy->pages == NULL) {
        free(copy);
        return SQLITE_NOMEM;
    }
    qsort(copy->pages, copy->count, sizeof *copy->pages, by_page_and_frame);
    *out = copy;
    return SQLITE_OK;
}

rp_copy_state rp_copy_get_state(const rp_copy *copy) {
    return copy->state;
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
        if (found != NULL) {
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
    rp_snapshot_close(copy->database->committed, &copy->snapshot);
    for (uint32_t i = 0; i < copy->count; i++) rp_page_release(copy->pages[i].page);
    free(copy->pages);
    atomic_fetch_sub(&copy->database->connections, 1);
    free(copy);
}
