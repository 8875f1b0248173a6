// The frames of a view. Readers find frames without a lock, because the chunks of a half are never moved or freed while
// it has a snapshot, and a frame is complete before the header that covers it is published.
//
// A WAL has two halves. To reset it, the pager copies the frames that the file lacks to the start of the other half,
// and continues there. Open snapshots stay in the old half, which is freed after the last one has ended. So a reset
// waits neither for readers nor for a pause of the writers.

#include <stdlib.h>
#include <string.h>

#include "internal.h"

#define FIRST_CHUNK 64u // frames
#define CHUNK_START(number) ((FIRST_CHUNK << (number)) - FIRST_CHUNK)

_Static_assert(MAXIMUM_FRAMES < CHUNK_START(HALF_CHUNKS), "a half has a chunk for each frame");

// MARK: Halves

static int chunk_of(uint32_t place) { return 31 - __builtin_clz(place / FIRST_CHUNK + 1); }

int rp_half_reserve(rp_half *half, uint32_t count) {
    if (count == 0) return SQLITE_OK;
    if (count > MAXIMUM_FRAMES) return SQLITE_FULL;
    for (int number = 0, last = chunk_of(count); number <= last; number++) {
        if (atomic_load_explicit(&half->chunks[number], memory_order_relaxed) != NULL) continue;
        rp_frame *chunk = calloc(FIRST_CHUNK << number, sizeof *chunk);
        if (chunk == NULL) return SQLITE_NOMEM;
        atomic_store_explicit(&half->chunks[number], chunk, memory_order_release);
    }
    return SQLITE_OK;
}

static rp_half *half_of(rp_view *view, uint32_t frame) { return &view->halves[frame >= SECOND_BASE]; }

// Frees the pages of the frames after `after`, up to `last`.
static void release_pages(rp_view *view, uint32_t after, uint32_t last) {
    for (uint32_t i = after + 1; i <= last; i++) {
        rp_page_release(atomic_exchange_explicit(&rp_view_frame(view, i)->page, NULL, memory_order_acq_rel));
    }
}

static void free_half(rp_view *view, rp_half *half) {
    if (atomic_load_explicit(&half->chunks[0], memory_order_relaxed) == NULL) return;
    rp_view_truncate(view, half->base);
    for (int i = 0; i < HALF_CHUNKS; i++) free(atomic_exchange_explicit(&half->chunks[i], NULL, memory_order_relaxed));
}

// Frees the half from before the last reset. Returns `false` if a snapshot still uses it.
bool rp_view_free_other_half(rp_view *view) {
    rp_half *other = rp_view_other_half(view);
    if (rp_has_snapshot_in(view, other) && RP_DEFECT != DEFECT_REUSES_HALF_UNDER_SNAPSHOTS) return false;
    free_half(view, other);
    return true;
}

// Continues in the other half, which has its start, and frames up to mxFrame. The caller holds the view's mutex.
//
// After its READ lock, SQLite reads nBackfill and then checks the header. The header therefore changes first, so that a
// reader with the old header has the old nBackfill. A reader with the new header gets its lock after both have changed.
void rp_view_switch(rp_view *view, uint32_t mxFrame, uint32_t nPage) {
    view->current = rp_view_other_half(view);
    rp_wal_index_publish(&view->index, mxFrame, nPage);
    rp_wal_index_set_nBackfill(&view->index, view->current->base);
}

// MARK: Views

rp_view *rp_view_create(rp_database *database, rp_view_kind kind) {
    rp_view *view = calloc(1, sizeof *view);
    if (view == NULL) return NULL;
    view->database = database;
    view->kind = kind;
    view->halves[1] = (rp_half){.base = SECOND_BASE, .highest = SECOND_BASE, .shed = SECOND_BASE};
    // Building an overlay switches to its first half.
    view->current = &view->halves[kind == RP_OVERLAY];
    pthread_mutex_init(&view->mutex, NULL);
    atomic_init(&view->references, 1);
    atomic_init(&view->doomed, false);
    if (rp_wal_index_init(&view->index) != SQLITE_OK) {
        rp_view_release(view);
        return NULL;
    }
    return view;
}

void rp_view_release(rp_view *view) {
    if (atomic_fetch_sub_explicit(&view->references, 1, memory_order_acq_rel) != 1) return;
    for (int i = 0; i < 2; i++) free_half(view, &view->halves[i]);
    rp_spill_release(view->spill);
    rp_wal_index_destroy(&view->index);
    pthread_mutex_destroy(&view->mutex);
    free(view);
}

int rp_view_reserve(rp_view *view, rp_half *half, uint64_t count) {
    if (count > MAXIMUM_FRAMES) return SQLITE_FULL;
    int rc = rp_half_reserve(half, (uint32_t)count);
    if (rc != SQLITE_OK || count == 0) return rc;
    return rp_wal_index_reserve(&view->index, half->base + 1, half->base + (uint32_t)count);
}

// MARK: Frames

rp_frame *rp_view_find_frame(rp_view *view, uint32_t number) {
    rp_half *half = half_of(view, number);
    uint32_t place = number - half->base;
    if (place == 0 || place > MAXIMUM_FRAMES) return NULL;
    rp_frame *chunk = atomic_load_explicit(&half->chunks[chunk_of(place)], memory_order_acquire);
    return chunk == NULL ? NULL : &chunk[place - CHUNK_START(chunk_of(place))];
}

rp_frame *rp_view_frame(rp_view *view, uint32_t number) {
    rp_frame *frame = rp_view_find_frame(view, number);
    RP_REQUIRE(frame != NULL);
    return frame;
}

void rp_view_set_frame(rp_view *view, uint32_t number, uint32_t pgno, rp_page *page) {
    rp_frame *frame = rp_view_frame(view, number);
    rp_page_release(atomic_exchange_explicit(&frame->page, page, memory_order_acq_rel));
    // The commit size is in the WAL-index.
    memset(frame->header, 0, sizeof frame->header);
    put4byte(frame->header, pgno);
    rp_half *half = half_of(view, number);
    if (number > half->highest) half->highest = number;
}

// Adds a frame after `last`, and returns its number.
uint32_t rp_view_append(rp_view *view, uint32_t last, uint32_t pgno, rp_page *page) {
    rp_view_set_frame(view, last + 1, pgno, rp_page_retain(page));
    rp_wal_index_append(&view->index, last + 1, pgno);
    return last + 1;
}

// Adds the committed frames that the file lacks after `last`, and returns the number of the last one. The caller holds
// the apply mutex.
uint32_t rp_view_append_unsaved(rp_view *view, uint32_t last) {
    rp_view *committed = view->database->committed;
    uint32_t mxFrame = rp_wal_index_mxFrame(&committed->index);
    for (uint32_t i = rp_wal_index_nBackfill(&committed->index) + 1; i <= mxFrame; i++) {
        rp_frame *source = rp_view_frame(committed, i);
        last = rp_view_append(view, last, get4byte(source->header), atomic_load(&source->page));
    }
    return last;
}

// Frees the frames above mxFrame in its half. No snapshot may contain them.
void rp_view_truncate(rp_view *view, uint32_t mxFrame) {
    rp_half *half = half_of(view, mxFrame);
    release_pages(view, mxFrame, half->highest);
    if (half->highest > mxFrame) half->highest = mxFrame;
    if (half->shed > mxFrame) half->shed = mxFrame;
}

// Frees the pages of a half up to a position, which the file must have reached. A reader holds its connection's
// `reading` mutex while it copies a page, so this function holds the `reading` mutexes of all connections while it
// frees pages. It releases them after every 256 frames, so that no reader waits for long.
void rp_view_shed(rp_view *view, rp_half *half, uint64_t position) {
    const uint32_t slice = 256;
    if (position <= half->start) return;
    // A writer can be changing `highest` of the current half, which contains every position.
    bool is_beyond = half != view->current && position > rp_position(half, half->highest);
    uint32_t last = is_beyond ? half->highest : rp_frame_at(half, position);
    while (half->shed < last) {
        uint32_t end = last - half->shed > slice ? half->shed + slice : last;
        pthread_mutex_lock(&view->mutex);
        for (rp_main_file *f = view->connections; f != NULL; f = f->next) pthread_mutex_lock(&f->reading);
        release_pages(view, half->shed, end);
        for (rp_main_file *f = view->connections; f != NULL; f = f->next) pthread_mutex_unlock(&f->reading);
        pthread_mutex_unlock(&view->mutex);
        half->shed = end;
    }
}
