// The WAL file as SQLite sees it: a header of 32 bytes, followed by frames. Each frame has a header of 24 bytes and a
// page.
//
// SQLite usually reads only the pages of frames. If a transaction has overwritten frames that it spilled earlier,
// SQLite also reads whole frames and the 8 bytes of checksum before them (walRewriteChecksums). SQLite writes the WAL
// header, frame headers, and pages. Reads and writes with other offsets and lengths work too. Salts and checksums
// are not stored, and read as zeros.

#include <string.h>

#include "internal.h"

// The part of a read or write that falls into one frame: `count` bytes at offset `at`. Frame 0 is the WAL header.
typedef struct span {
    uint32_t frame;
    int at;
    int count;
} span;

// Returns the part that starts at `offset`. It ends after `left` bytes, or earlier at the end of the WAL header, a
// frame header, or a page.
static span span_at(sqlite3_int64 offset, int left) {
    span part = {.frame = 0, .at = (int)offset, .count = WAL_HDRSIZE - (int)offset};
    if (offset >= WAL_HDRSIZE) {
        part.frame = (uint32_t)((offset - WAL_HDRSIZE) / WAL_FRAME_SIZE) + 1;
        part.at = (int)((offset - WAL_HDRSIZE) % WAL_FRAME_SIZE);
        part.count = (part.at < WAL_FRAME_HDRSIZE ? WAL_FRAME_HDRSIZE : WAL_FRAME_SIZE) - part.at;
    }
    if (part.count > left) part.count = left;
    return part;
}

static int wal_close(sqlite3_file *base) {
    (void)base;
    return SQLITE_OK;
}

// Returns how many bytes of a part of a frame header are stored.
static size_t stored_size(const rp_frame *frame, span part) {
    int size = (int)sizeof frame->header - part.at;
    return size <= 0 ? 0 : (size_t)(size < part.count ? size : part.count);
}

// Reads from a spill file, and releases the page.
static int read_spilled(rp_main_file *file, rp_page *page, void *bytes, int count, int at) {
    uint8_t image[RP_PAGE_SIZE];
    if (!file->may_block || file->view->kind == RP_OVERLAY) file->would_block = true;
    int rc = file->may_block ? rp_page_read(page, count == RP_PAGE_SIZE ? bytes : image) : RP_WOULD_BLOCK;
    if (rc == SQLITE_OK && count < RP_PAGE_SIZE) memcpy(bytes, image + at, (size_t)count);
    rp_page_release(page);
    return rc;
}

int rp_frame_read(rp_main_file *file, rp_frame *frame, void *bytes, int count, int at) {
    pthread_mutex_lock(&file->reading);
    rp_page *page = atomic_load_explicit(&frame->page, memory_order_acquire);
    rp_page *spilled = page != NULL && page->slot > 0 ? rp_page_retain(page) : NULL;
    if (page != NULL && spilled == NULL) memcpy(bytes, page->bytes + at, (size_t)count);
    pthread_mutex_unlock(&file->reading);
    if (spilled != NULL) return read_spilled(file, spilled, bytes, count, at);
    if (page != NULL) return SQLITE_OK;

    if (rp_view_is_doomed(file->view)) return RP_NOT_LEADER;

    // The page was freed because the file has it. Every snapshot that uses the WAL contains all frames that were copied
    // into the file, and SQLite reads the newest frame of a page, so the file has the same image. A backfill in
    // progress copies only frames that the snapshot contains. None of them is a newer frame of this page, so the
    // backfill does not write the page.
    uint32_t pgno = get4byte(frame->header);
    if (pgno == 0) return SQLITE_IOERR_READ;
    int64_t offset = (int64_t)(pgno - 1) * RP_PAGE_SIZE + at;
    return rp_main_file_read(file, bytes, count, offset);
}

static int wal_read(sqlite3_file *base, void *bytes, int count, sqlite3_int64 offset) {
    rp_main_file *file = ((rp_wal_file *)base)->main;
    rp_view *view = file->view;
    uint8_t *to = bytes;
    while (count > 0) {
        span part = span_at(offset, count);
        rp_frame *frame = rp_view_find_frame(view, part.frame);
        if (part.frame == 0) {
            memcpy(to, view->wal_header + part.at, (size_t)part.count);
        } else if (part.frame == SECOND_BASE && part.at < WAL_FRAME_HDRSIZE) {
            memset(to, 0, (size_t)part.count); // the checksum before the first frame of the second half
        } else if (frame == NULL) {
            memset(to, 0, (size_t)count);
            return SQLITE_IOERR_SHORT_READ;
        } else if (part.at < WAL_FRAME_HDRSIZE) {
            size_t stored = stored_size(frame, part);
            memset(to, 0, (size_t)part.count);
            if (stored > 0) memcpy(to, frame->header + part.at, stored);
        } else {
            int rc = rp_main_file_count_read(file, get4byte(frame->header));
            if (rc == SQLITE_OK) rc = rp_frame_read(file, frame, to, part.count, part.at - WAL_FRAME_HDRSIZE);
            if (rc != SQLITE_OK) return rp_main_file_end_read(file, rc);
            if (part.count == RP_PAGE_SIZE && get4byte(frame->header) == 1) rp_main_file_save_version(file, to);
        }
        to += part.count;
        offset += part.count;
        count -= part.count;
    }
    return rp_main_file_end_read(file, SQLITE_OK);
}

static int write_page(rp_main_file *file, span part, rp_frame *frame, const uint8_t *bytes) {
    rp_view *view = file->view;
    rp_page *page = atomic_load_explicit(&frame->page, memory_order_relaxed);
    uint8_t image[RP_PAGE_SIZE];
    if (part.count < RP_PAGE_SIZE) {
        memset(image, 0, sizeof image);
        if (page != NULL && rp_page_read(page, image) != SQLITE_OK) return SQLITE_IOERR_READ;
        memcpy(image + part.at - WAL_FRAME_HDRSIZE, bytes, (size_t)part.count);
        bytes = image;
    }
    // Page 1 stays in memory, because applying a batch must not fail or wait for the disk. Only its content shows that
    // it is page 1, because from 3.55 on, SQLite writes the header of a frame after the page.
    bool is_first = memcmp(bytes, rp_template_prefix, 16) == 0;
    bool spills = part.frame - view->captured > view->database->memory_pages && !is_first;
    if (spills) file->would_block = true;
    if (page != NULL && !rp_page_is_shared(page) && (page->slot > 0) == spills) return rp_page_write(page, bytes);
    rp_page *fresh = NULL;
    if (spills) {
        int rc = rp_spill_reserve(view->database, &view->spill);
        if (rc == SQLITE_OK) rc = rp_page_spill(view->database, &view->spill, bytes, 1, &fresh);
        if (rc != SQLITE_OK) return rc == SQLITE_NOMEM ? SQLITE_IOERR_NOMEM : rc;
    } else {
        fresh = rp_page_create(&view->database->live_pages);
        if (fresh == NULL) return SQLITE_IOERR_NOMEM;
        memcpy(fresh->bytes, bytes, RP_PAGE_SIZE);
    }
    atomic_store_explicit(&frame->page, fresh, memory_order_release);
    rp_page_release(page);
    return SQLITE_OK;
}

// Writes frames of the transaction that holds the WRITE lock. These frames are above `captured`, which does not change
// while the transaction holds the lock.
static int wal_write(sqlite3_file *base, const void *bytes, int count, sqlite3_int64 offset) {
    rp_main_file *file = ((rp_wal_file *)base)->main;
    rp_view *view = file->view;
    if (view->kind == RP_COMMITTED) return SQLITE_IOERR_WRITE;
    if (rp_view_is_doomed(view)) return RP_NOT_LEADER;
    const uint8_t *from = bytes;
    while (count > 0) {
        span part = span_at(offset, count);
        if (part.frame == 0) {
            memcpy(view->wal_header + part.at, from, (size_t)part.count);
        } else {
            if (part.frame <= view->captured) {
                // Reject the write, because a batch, the committed view, or another snapshot may share this page.
                atomic_fetch_add(&view->database->rejected_frame_writes, 1);
                return SQLITE_IOERR_WRITE;
            }
            uint32_t limit = view->database->maximum_transaction_pages;
            if (part.frame - view->captured > limit) {
                file->limit_hit = true;
                return SQLITE_FULL;
            }
            // Refuse a transaction that the nodes could not apply.
            if (part.frame > view->last_frame) return SQLITE_FULL;
            rp_half *half = view->current;
            int rc = rp_half_reserve(half, part.frame - half->base);
            if (rc != SQLITE_OK) return rc == SQLITE_NOMEM ? SQLITE_IOERR_NOMEM : rc;
            if (part.frame > half->highest) half->highest = part.frame;
            rp_frame *frame = rp_view_frame(view, part.frame);
            if (part.at < WAL_FRAME_HDRSIZE) {
                size_t stored = stored_size(frame, part);
                if (stored > 0) memcpy(frame->header + part.at, from, stored);
            } else {
                rc = write_page(file, part, frame, from);
                if (rc != SQLITE_OK) return rc;
            }
        }
        from += part.count;
        offset += part.count;
        count -= part.count;
    }
    return SQLITE_OK;
}

// Does nothing. SQLite truncates the WAL if it was compiled with a default journal_size_limit, but rp_capture already
// frees the frames above mxFrame.
static int wal_truncate(sqlite3_file *base, sqlite3_int64 size) {
    (void)base, (void)size;
    return SQLITE_OK;
}

static int wal_file_size(sqlite3_file *base, sqlite3_int64 *size) {
    uint32_t mxFrame = rp_wal_index_mxFrame(&((rp_wal_file *)base)->main->view->index);
    *size = mxFrame == 0 ? 0 : WAL_HDRSIZE + (sqlite3_int64)mxFrame * WAL_FRAME_SIZE;
    return SQLITE_OK;
}

static int wal_file_control(sqlite3_file *base, int operation, void *argument) {
    (void)base, (void)operation, (void)argument;
    return SQLITE_NOTFOUND;
}

static const sqlite3_io_methods wal_methods = {
    .iVersion = 1,
    .xClose = wal_close,
    .xRead = wal_read,
    .xWrite = wal_write,
    .xTruncate = wal_truncate,
    .xSync = rp_any_sync,
    .xFileSize = wal_file_size,
    .xLock = rp_any_lock,
    .xUnlock = rp_any_unlock,
    .xCheckReservedLock = rp_any_check_reserved_lock,
    .xFileControl = wal_file_control,
    .xSectorSize = rp_any_sector_size,
    .xDeviceCharacteristics = rp_any_device_characteristics,
};

void rp_wal_file_init(rp_wal_file *file, rp_main_file *main) {
    file->base.pMethods = &wal_methods;
    file->main = main;
}
