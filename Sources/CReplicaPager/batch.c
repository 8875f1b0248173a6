// Captures each transaction when it ends, and collects its pages in a batch. A batch holds the newest image of each
// page that was written since the last cut.

#include <stdlib.h>
#include <string.h>

#include "internal.h"

// Returns the slot that contains the page, or the free slot where it belongs.
static uint32_t *slot_of(rp_batch *batch, uint32_t pgno) {
    uint32_t mask = 2 * batch->capacity - 1, slot = (pgno * 2654435761u) & mask;
    while (batch->slots[slot] != 0 && batch->pages[batch->slots[slot] - 1].pgno != pgno) slot = (slot + 1) & mask;
    return &batch->slots[slot];
}

static rp_batch *create(rp_database *database, uint64_t term) {
    rp_batch *batch = calloc(1, sizeof *batch);
    if (batch == NULL) return NULL;
    atomic_init(&batch->references, 1);
    batch->database = database;
    batch->term = term;
    atomic_fetch_add(&database->batches, 1);
    return batch;
}

static rp_batch *retain(rp_batch *batch) {
    atomic_fetch_add_explicit(&batch->references, 1, memory_order_relaxed);
    return batch;
}

void rp_batch_release(rp_batch *batch) {
    if (batch == NULL) return;
    if (atomic_fetch_sub_explicit(&batch->references, 1, memory_order_acq_rel) != 1) return;
    for (uint32_t i = 0; i < batch->count; i++) rp_page_release(batch->pages[i].page);
    rp_spill_release(batch->spill);
    atomic_fetch_sub(&batch->database->batches, 1);
    free(batch->pages);
    free(batch->slots);
    free(batch);
}

static int reserve(rp_batch *batch, uint32_t additional) {
    uint32_t capacity = batch->capacity > 0 ? batch->capacity : 32;
    while (capacity < batch->count + additional) capacity *= 2;
    if (capacity == batch->capacity) return SQLITE_OK;
    uint32_t *slots = calloc(2 * (size_t)capacity, sizeof *slots);
    if (slots == NULL) return SQLITE_NOMEM;
    rp_batch_page_entry *pages = realloc(batch->pages, capacity * sizeof *pages);
    if (pages == NULL) {
        free(slots);
        return SQLITE_NOMEM;
    }
    free(batch->slots);
    batch->slots = slots;
    batch->pages = pages;
    batch->capacity = capacity;
    for (uint32_t i = 0; i < batch->count; i++) *slot_of(batch, pages[i].pgno) = i + 1;
    return SQLITE_OK;
}

// Adds a frame's page to the batch, which must have space for it. If the batch has an older image of the same page,
// replaces that image and returns the number of the frame that contained it. Otherwise, returns 0.
static uint32_t put_frame(rp_batch *batch, uint32_t number, rp_frame *frame) {
    uint32_t pgno = get4byte(frame->header);
    uint32_t *slot = slot_of(batch, pgno);
    if (*slot == 0) {
        batch->pages[batch->count] = (rp_batch_page_entry){.pgno = pgno};
        *slot = ++batch->count;
    }
    rp_batch_page_entry *entry = &batch->pages[*slot - 1];
    uint32_t superseded = entry->overlay_frame;
    rp_page_release(entry->page);
    entry->page = rp_page_retain(atomic_load_explicit(&frame->page, memory_order_acquire));
    entry->overlay_frame = number;
    return superseded;
}

// MARK: Capture

// Frees the page of a frame that no reader can need again. The page number becomes 0, so that an unexpected read fails
// instead of returning a different image from the file.
static void free_superseded_frame(rp_view *overlay, uint32_t number) {
    rp_frame *frame = rp_view_frame(overlay, number);
    put4byte(frame->header, 0);
    rp_page_release(atomic_exchange_explicit(&frame->page, NULL, memory_order_acq_rel));
}

// Adds the frames after `captured`, up to mxFrame, to the uncut batch. Returns `false` if out of memory.
//
// Consecutive transactions often write the same few pages, so free superseded images early. Only a reader with an older
// snapshot can still need one. If there is no such reader now, there never will be one, because the newer WAL-index
// header is already published. The writer itself has the new snapshot, because sqlite3WalFrames() has updated it.
static bool put_transaction(rp_database *database, rp_main_file *file, uint32_t mxFrame) {
    rp_view *overlay = file->view;
    if (database->uncut == NULL) database->uncut = create(database, overlay->term);
    rp_batch *batch = database->uncut;
    if (batch == NULL || reserve(batch, mxFrame - overlay->captured) != SQLITE_OK) return false;
    uint32_t first = overlay->captured + 1;
    // Skip the first two frames, but only of larger transactions, so that the defect does not show immediately.
    if (RP_DEFECT == DEFECT_CAPTURE_MISSES_FRAME && mxFrame > first + 2) first += 2;
    batch->last_sequence = file->commits.last = ++database->sequence;
    if (file->commits.first == 0) file->commits.first = database->sequence;
    bool may_free = rp_snapshot_advance(overlay, &file->snapshot, database->sequence);
    if (RP_DEFECT == DEFECT_FREES_UNDER_SNAPSHOTS) may_free = true;
    for (uint32_t i = first; i <= mxFrame; i++) {
        uint32_t superseded = put_frame(batch, i, rp_view_frame(overlay, i));
        if (superseded > 0 && may_free) free_superseded_frame(overlay, superseded);
    }
    batch->nPage = rp_wal_index_header(&overlay->index).nPage;
    batch->transactions++;
    batch->position = rp_position(overlay->current, mxFrame);
    return true;
}

void rp_capture(rp_main_file *file) {
    rp_view *overlay = file->view;
    rp_database *database = overlay->database;
    pthread_mutex_lock(&database->overlay_mutex);
    uint32_t mxFrame = rp_wal_index_mxFrame(&overlay->index);
    if (mxFrame > overlay->captured) {
        if (database->overlay == overlay && !put_transaction(database, file, mxFrame)) {
            // Out of memory. The overlay contains this transaction, but the batch does not, so discard both.
            rp_overlay_doom_locked(database);
        }
        overlay->captured = mxFrame;
    }
    // Free frames that were spilled and rolled back. Do not do this earlier, because a transaction remains open if its
    // COMMIT fails with SQLITE_BUSY.
    rp_view_truncate(overlay, mxFrame);
    rp_spill_finish(overlay->spill);
    rp_spill_release(overlay->spill);
    overlay->spill = NULL;
    pthread_mutex_unlock(&database->overlay_mutex);
}

// MARK: Cut

static int by_number(const void *a, const void *b) {
    uint32_t x = ((const rp_batch_page_entry *)a)->pgno, y = ((const rp_batch_page_entry *)b)->pgno;
    return x < y ? -1 : x > y;
}

// Drops pages beyond the end of the database. They were written before a VACUUM truncated it, so nothing can read them.
static void drop_pages_beyond_size(rp_batch *batch) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < batch->count; i++) {
        if (batch->pages[i].pgno <= batch->nPage) {
            batch->pages[kept++] = batch->pages[i];
        } else {
            rp_page_release(batch->pages[i].page);
        }
    }
    batch->count = kept;
}

rp_batch *rp_cut(rp_database *database) {
    pthread_mutex_lock(&database->overlay_mutex);
    rp_batch *batch = database->uncut;
    if (batch != NULL) {
        database->uncut = NULL;
        free(batch->slots);
        batch->slots = NULL;
        drop_pages_beyond_size(batch);
        qsort(batch->pages, batch->count, sizeof *batch->pages, by_number);
        batch->is_in_flight = true;
        *database->last_in_flight = retain(batch);
        database->last_in_flight = &batch->next;
        database->batches_in_flight++;
    }
    pthread_mutex_unlock(&database->overlay_mutex);
    return batch;
}

uint32_t rp_uncut_pages(rp_database *database) {
    pthread_mutex_lock(&database->overlay_mutex);
    uint32_t count = database->uncut == NULL ? 0 : database->uncut->count;
    pthread_mutex_unlock(&database->overlay_mutex);
    return count;
}

bool rp_has_overlay(rp_database *database) {
    pthread_mutex_lock(&database->overlay_mutex);
    bool has_overlay = database->overlay != NULL;
    pthread_mutex_unlock(&database->overlay_mutex);
    return has_overlay;
}

uint32_t rp_batch_count(const rp_batch *batch) { return batch->count; }
uint32_t rp_batch_commit_size(const rp_batch *batch) { return batch->nPage; }
uint64_t rp_batch_last_sequence(const rp_batch *batch) { return batch->last_sequence; }
uint32_t rp_batch_transactions(const rp_batch *batch) { return batch->transactions; }
uint64_t rp_batch_term(const rp_batch *batch) { return batch->term; }

uint32_t rp_batch_number(const rp_batch *batch, uint32_t position) { return batch->pages[position].pgno; }

int rp_batch_read(const rp_batch *batch, uint32_t position, void *bytes) {
    return rp_page_read(batch->pages[position].page, bytes);
}

// MARK: Parts

#define LONGEST_RUN 64

rp_batch *rp_batch_begin(rp_database *database) { return create(database, 0); }

// Appends at least one of `count` pages. Images that follow each other in memory share one write to the spill file.
static int add_run(rp_batch *batch, uint32_t count, const rp_page_image *pages, bool may_spill) {
    rp_page *made[LONGEST_RUN];
    const uint8_t *bytes = pages[0].bytes;
    uint32_t run = 1;
    if (may_spill && batch->count >= batch->database->memory_pages && pages[0].number != 1) {
        while (run < count && run < LONGEST_RUN && pages[run].number != 1 &&
               (uintptr_t)pages[run].bytes == (uintptr_t)bytes + run * RP_PAGE_SIZE) {
            run++;
        }
        int rc = rp_page_spill(batch->database, &batch->spill, bytes, run, made);
        if (rc != SQLITE_OK) return rc;
    } else {
        made[0] = rp_page_create(&batch->database->live_pages);
        if (made[0] == NULL) return SQLITE_NOMEM;
        memcpy(made[0]->bytes, bytes, RP_PAGE_SIZE);
    }
    for (uint32_t i = 0; i < run; i++) {
        batch->pages[batch->count++] = (rp_batch_page_entry){.pgno = pages[i].number, .page = made[i]};
    }
    return SQLITE_OK;
}

int rp_batch_add(rp_batch *batch, uint32_t count, const rp_page_image *pages, bool may_spill) {
    uint32_t before = batch->count, nPage = batch->nPage;
    if (count > MAXIMUM_FRAMES - before) return SQLITE_CORRUPT;
    for (uint32_t i = 0; i < count; i++) {
        if (pages[i].number == 0 || pages[i].number == LOCK_BYTE_PAGE) return SQLITE_CORRUPT;
        if (pages[i].number != 1) continue;
        nPage = get4byte((const uint8_t *)pages[i].bytes + 28);
        if (nPage == 0) return SQLITE_CORRUPT;
    }
    if (before + count > batch->capacity) {
        uint32_t capacity = before + before / 2 + count;
        rp_batch_page_entry *entries = realloc(batch->pages, capacity * sizeof *entries);
        if (entries == NULL) return SQLITE_NOMEM;
        batch->pages = entries;
        batch->capacity = capacity;
    }
    int rc = SQLITE_OK;
    for (uint32_t done = 0; rc == SQLITE_OK && done < count; done = batch->count - before) {
        rc = add_run(batch, count - done, pages + done, may_spill);
    }
    if (rc == SQLITE_OK) batch->nPage = nPage;
    while (rc != SQLITE_OK && batch->count > before) rp_page_release(batch->pages[--batch->count].page);
    return rc;
}
