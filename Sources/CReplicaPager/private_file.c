// A private copy of a database: a snapshot of the committed view that SQLite takes for an ordinary file without a WAL.
//
// SQLite keeps the changes of a transaction in its page cache, and its journal in memory. It would need an EXCLUSIVE
// lock to write them, which it never gets, so no other connection and no file can see them.

#include <string.h>

#include "internal.h"

#define FILE_FORMAT_OFFSET 18 // two bytes, which are 1 for a rollback journal and 2 for a WAL

// Opens the snapshot with the SHARED lock.
static int private_lock(sqlite3_file *base, int level) {
    rp_main_file *file = (rp_main_file *)base;
    rp_view *view = file->view;
    if (level > SQLITE_LOCK_RESERVED) return SQLITE_BUSY;
    if (file->snapshot.half != NULL) return SQLITE_OK;
    if (rp_is_damaged(view->database)) return RP_DAMAGED;
    pthread_mutex_lock(&view->database->apply);
    file->header = rp_wal_index_header(&view->index);
    file->nBackfill = rp_wal_index_nBackfill(&view->index);
    rp_snapshot_open(view, &file->snapshot);
    pthread_mutex_unlock(&view->database->apply);
    return SQLITE_OK;
}

static int private_unlock(sqlite3_file *base, int level) {
    if (level == SQLITE_LOCK_NONE) rp_main_file_end_snapshot((rp_main_file *)base);
    return SQLITE_OK;
}

static int private_read(sqlite3_file *base, void *bytes, int count, sqlite3_int64 offset) {
    rp_main_file *file = (rp_main_file *)base;
    uint32_t pgno = (uint32_t)(offset / RP_PAGE_SIZE) + 1;
    // SQLite keeps its cache if these bytes are unchanged, which transactions in a WAL do not ensure. No database has
    // the size that this pattern stands for, so each snapshot begins with an empty cache.
    if (offset == VERSION_OFFSET && count == (int)sizeof file->version) {
        memset(bytes, 0xfe, (size_t)count);
        return SQLITE_OK;
    }
    // SQLite reads the header without a lock when it opens the file, and again later.
    if (file->snapshot.half == NULL || pgno > file->header.nPage) {
        memset(bytes, 0, (size_t)count);
        return SQLITE_IOERR_SHORT_READ;
    }
    if (count != RP_PAGE_SIZE || offset % RP_PAGE_SIZE != 0) return SQLITE_IOERR_READ;
    int rc = rp_main_file_count_read(file, pgno);
    if (rc == SQLITE_OK) {
        uint32_t frame = rp_wal_index_find(&file->view->index, pgno, file->nBackfill, file->header.mxFrame);
        rc = frame == 0 ? rp_main_file_read(file, bytes, count, offset)
                        : rp_frame_read(file, rp_view_frame(file->view, frame), bytes, count, 0);
    }
    if (rc == SQLITE_OK && pgno == 1) memset((uint8_t *)bytes + FILE_FORMAT_OFFSET, 1, 2);
    return rp_main_file_end_read(file, rc);
}

static int private_file_size(sqlite3_file *base, sqlite3_int64 *out) {
    *out = (sqlite3_int64)((rp_main_file *)base)->header.nPage * RP_PAGE_SIZE;
    return SQLITE_OK;
}

const sqlite3_io_methods rp_private_methods = {
    .iVersion = 1,
    .xClose = rp_main_file_close,
    .xRead = private_read,
    .xWrite = rp_main_file_write,
    .xTruncate = rp_main_file_truncate,
    .xSync = rp_any_sync,
    .xFileSize = private_file_size,
    .xLock = private_lock,
    .xUnlock = private_unlock,
    .xCheckReservedLock = rp_any_check_reserved_lock,
    .xFileControl = rp_main_file_control,
    .xSectorSize = rp_any_sector_size,
    .xDeviceCharacteristics = rp_any_device_characteristics,
};
