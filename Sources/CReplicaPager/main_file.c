// The main database file as SQLite sees it: a read-only file on disk, and the WAL-index with its locks. The functions
// in this file also reject everything that would break replication, even if an authorizer allows it.

#include <string.h>
#include <unistd.h>

#include "internal.h"

static void unlock_write(rp_main_file *file) {
    if (!file->is_writer) return;
    pthread_mutex_lock(&file->view->mutex);
    file->view->is_write_locked = file->is_writer = false;
    pthread_mutex_unlock(&file->view->mutex);
}

void rp_main_file_end_snapshot(rp_main_file *file) {
    rp_snapshot_close(file->view, &file->snapshot);
    rp_read_ahead_end(&file->ahead);
}

int rp_main_file_close(sqlite3_file *base) {
    rp_main_file *file = (rp_main_file *)base;
    rp_view *view = file->view;
    rp_database *database = view->database;
    unlock_write(file);
    rp_main_file_end_snapshot(file);
    pthread_mutex_lock(&view->mutex);
    for (rp_main_file **link = &view->connections; *link != NULL; link = &(*link)->next) {
        if (*link != file) continue;
        *link = file->next;
        break;
    }
    pthread_mutex_unlock(&view->mutex);
    pthread_mutex_destroy(&file->reading);
    rp_view_release(view);
    atomic_fetch_sub(&database->connections, 1); // must be the last use of the database; see rp_close
    return SQLITE_OK;
}

int rp_main_file_read(rp_main_file *file, void *bytes, int count, int64_t offset) {
    // On an overlay, first try to read without waiting, so that a wait is reported. If the connection may block, the
    // read then waits instead of failing, because a failed write would roll back the client's transaction.
    rp_database *database = file->view->database;
    bool waits = file->may_block && file->view->kind != RP_OVERLAY;
    if (count == RP_PAGE_SIZE && offset % RP_PAGE_SIZE == 0) {
        uint32_t pgno = (uint32_t)(offset / RP_PAGE_SIZE) + 1;
        if (rp_read_ahead_take(&file->ahead, database, pgno, bytes, waits)) return SQLITE_OK;
    }
    int rc = rp_read_verified(database, bytes, count, offset, waits);
    if (rc != RP_WOULD_BLOCK) return rc;
    file->would_block = true;
    return file->may_block ? rp_read_verified(database, bytes, count, offset, true) : rc;
}

int rp_main_file_count_read(rp_main_file *file, uint32_t pgno) {
    if (file->record.count < file->record.capacity) file->record.pages[file->record.count] = pgno;
    file->record.count++;
    if (file->may_block) return SQLITE_OK;
    if (file->reads_left == 0) {
        file->would_block = true;
        return RP_WOULD_BLOCK;
    }
    file->reads_left--;
    return SQLITE_OK;
}

int rp_main_file_end_read(rp_main_file *file, int rc) {
    if (rp_view_is_doomed(file->view)) rc = RP_NOT_LEADER;
    // After an I/O error, SQLite would roll back the whole transaction, even if the statement only reads.
    bool may_have_changes = file->is_writer || file->base.pMethods == &rp_private_methods;
    if (rc == RP_WOULD_BLOCK && may_have_changes) return SQLITE_TOOBIG;
    if (rc != SQLITE_OK) file->failed_read = rc;
    return rc;
}

void rp_main_file_save_version(rp_main_file *file, const uint8_t *page) {
    memcpy(file->version, page + VERSION_OFFSET, sizeof file->version);
}

// Before each transaction, SQLite checks twice whether its page cache is valid. First, sqlite3PagerSharedLock()
// compares the version in the file, which matters only with a rollback journal. Then SQLite checks the WAL-index. To
// pass the first check without a system call, return the version that this connection last read.
//
// On an overlay, check for doom after the read. Entries of another leader are copied into the file only after the
// overlay is doomed, so a page is valid if the overlay is not doomed after the read.
static int main_read(sqlite3_file *base, void *bytes, int count, sqlite3_int64 offset) {
    rp_main_file *file = (rp_main_file *)base;
    int rc = SQLITE_OK;
    if (offset == VERSION_OFFSET && count == (int)sizeof file->version) {
        memcpy(bytes, file->version, sizeof file->version);
    } else {
        rc = rp_main_file_count_read(file, (uint32_t)(offset / RP_PAGE_SIZE) + 1);
        if (rc == SQLITE_OK) rc = rp_main_file_read(file, bytes, count, offset);
        if (rc == SQLITE_OK && offset == 0 && count == RP_PAGE_SIZE) rp_main_file_save_version(file, bytes);
    }
    return rp_main_file_end_read(file, rc);
}

int rp_main_file_write(sqlite3_file *base, const void *bytes, int count, sqlite3_int64 offset) {
    (void)base, (void)bytes, (void)count, (void)offset;
    return SQLITE_IOERR_WRITE;
}

int rp_main_file_truncate(sqlite3_file *base, sqlite3_int64 size) {
    (void)base, (void)size;
    return SQLITE_IOERR_TRUNCATE;
}

static int main_file_size(sqlite3_file *base, sqlite3_int64 *out) {
    int64_t size;
    int rc = rp_file_size(&((rp_main_file *)base)->view->database->file, &size);
    if (rc == SQLITE_OK) *out = size;
    return rc;
}

// Grants SHARED to every connection and nothing above it. EXCLUSIVE would allow a change of the journal mode, and the
// checkpoint that deletes the WAL when the last connection closes (sqlite3WalClose).
int rp_any_lock(sqlite3_file *file, int level) {
    (void)file;
    return level <= SQLITE_LOCK_SHARED ? SQLITE_OK : SQLITE_BUSY;
}

int rp_any_unlock(sqlite3_file *file, int level) {
    (void)file, (void)level;
    return SQLITE_OK;
}

int rp_any_check_reserved_lock(sqlite3_file *file, int *out) {
    (void)file;
    *out = 0;
    return SQLITE_OK;
}

// Does nothing, because the consensus log makes transactions durable.
int rp_any_sync(sqlite3_file *file, int flags) {
    (void)file, (void)flags;
    return SQLITE_OK;
}

int rp_any_sector_size(sqlite3_file *file) {
    (void)file;
    return RP_PAGE_SIZE;
}

// Returns the properties of the file. Without POWERSAFE_OVERWRITE, sqlite3WalFrames() would repeat the last frame of a
// synced commit until it fills the sector.
int rp_any_device_characteristics(sqlite3_file *file) {
    (void)file;
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE | SQLITE_IOCAP_SAFE_APPEND | SQLITE_IOCAP_SEQUENTIAL
        | SQLITE_IOCAP_UNDELETABLE_WHEN_OPEN;
}

// Returns `true` for PRAGMAs that would change how the database is stored, or settings of the whole process.
static bool is_forbidden_pragma(const char *name, const char *value) {
    static const char *const setters[] = {
        "journal_mode", "locking_mode", "page_size", "synchronous", "mmap_size", "wal_autocheckpoint",
        "journal_size_limit", "max_page_count", "hard_heap_limit", "soft_heap_limit", "temp_store_directory",
        "data_store_directory",
    };
    if (sqlite3_stricmp(name, "wal_checkpoint") == 0) return true; // even without a value
    if (value == NULL) return false;
    for (size_t i = 0; i < sizeof setters / sizeof setters[0]; i++) {
        if (sqlite3_stricmp(name, setters[i]) == 0) return true;
    }
    return false;
}

int rp_main_file_control(sqlite3_file *base, int operation, void *argument) {
    rp_main_file *file = (rp_main_file *)base;
    if (operation == SQLITE_FCNTL_VFSNAME) {
        *(char **)argument = sqlite3_mprintf("replica/%s", file->view->kind == RP_OVERLAY ? "overlay" : "committed");
        return SQLITE_OK;
    }
    if (operation == SQLITE_FCNTL_PRAGMA && !file->is_configuring) {
        char **words = argument; // [0] result, [1] name, [2] value or NULL
        if (!is_forbidden_pragma(words[1], words[2])) return SQLITE_NOTFOUND;
        words[0] = sqlite3_mprintf("PRAGMA %s is not allowed on a replicated database", words[1]);
        return SQLITE_ERROR;
    }
    return SQLITE_NOTFOUND;
}

// MARK: WAL-index

static int main_shm_map(sqlite3_file *base, int number, int size, int extend, void volatile **out) {
    rp_main_file *file = (rp_main_file *)base;
    *out = NULL;
    if (size != WALINDEX_PGSZ || number >= MAXIMUM_REGIONS) return SQLITE_IOERR_SHMMAP;
    *out = rp_wal_index_region(&file->view->index, number, extend != 0);
    return *out == NULL && extend ? SQLITE_IOERR_NOMEM : SQLITE_OK;
}

// Grants no exclusive lock but WRITE. Without those of the read marks, SQLite neither changes a mark nor restarts the
// WAL by itself.
static int lock_exclusive(rp_main_file *file, int first) {
    rp_view *view = file->view;
    if (first == WAL_CKPT_LOCK || first == WAL_RECOVER_LOCK) atomic_fetch_add(&view->database->rejected_recoveries, 1);
    // A writer has a snapshot; sqlite3WalBeginWriteTransaction() asserts this. A connection without a snapshot is a
    // reader that found the header while it was being written. SQLITE_BUSY makes it try again.
    if (first != WAL_WRITE_LOCK || file->snapshot.half == NULL) return SQLITE_BUSY;
    if (view->kind == RP_COMMITTED) return SQLITE_READONLY;
    pthread_mutex_lock(&view->mutex);
    if (!view->is_write_locked) view->is_write_locked = file->is_writer = true;
    pthread_mutex_unlock(&view->mutex);
    return file->is_writer ? SQLITE_OK : SQLITE_BUSY;
}

// A shared RECOVER lock has no effect. A reader that finds two different copies of the WAL-index header requests it
// before trying again.
static int main_shm_lock(sqlite3_file *base, int first, int count, int flags) {
    rp_main_file *file = (rp_main_file *)base;
    bool is_read_lock = (flags & SQLITE_SHM_SHARED) && first >= WAL_READ_LOCK(0);
    (void)count;
    if (flags & SQLITE_SHM_LOCK) {
        if (rp_view_is_doomed(file->view)) return RP_NOT_LEADER;
        if (rp_is_damaged(file->view->database)) return RP_DAMAGED;
        if (flags & SQLITE_SHM_EXCLUSIVE) return lock_exclusive(file, first);
        if (is_read_lock) rp_snapshot_open(file->view, &file->snapshot);
    } else if (is_read_lock) {
        rp_main_file_end_snapshot(file);
    } else if (first == WAL_WRITE_LOCK && file->is_writer) {
        // Capture the transaction when SQLite releases the WRITE lock. At this point, the header is published, nothing
        // can fail anymore, and mxFrame excludes everything that was rolled back.
        if (RP_CAPTURE_DELAY) usleep(RP_CAPTURE_DELAY);
        rp_capture(file);
        unlock_write(file);
    }
    return SQLITE_OK;
}

static void main_shm_barrier(sqlite3_file *base) {
    (void)base;
    atomic_thread_fence(memory_order_seq_cst);
}

// Releases the connection's locks. Keeps the WAL-index, because it belongs to the view.
static int main_shm_unmap(sqlite3_file *base, int delete) {
    rp_main_file *file = (rp_main_file *)base;
    (void)delete;
    unlock_write(file);
    rp_main_file_end_snapshot(file);
    return SQLITE_OK;
}

// Version 2 has no xFetch, so PRAGMA mmap_size has no effect.
static const sqlite3_io_methods main_methods = {
    .iVersion = 2,
    .xClose = rp_main_file_close,
    .xRead = main_read,
    .xWrite = rp_main_file_write,
    .xTruncate = rp_main_file_truncate,
    .xSync = rp_any_sync,
    .xFileSize = main_file_size,
    .xLock = rp_any_lock,
    .xUnlock = rp_any_unlock,
    .xCheckReservedLock = rp_any_check_reserved_lock,
    .xFileControl = rp_main_file_control,
    .xSectorSize = rp_any_sector_size,
    .xDeviceCharacteristics = rp_any_device_characteristics,
    .xShmMap = main_shm_map,
    .xShmLock = main_shm_lock,
    .xShmBarrier = main_shm_barrier,
    .xShmUnmap = main_shm_unmap,
};

void rp_main_file_init(rp_main_file *file, rp_view *view) {
    memset(file, 0, sizeof *file);
    file->base.pMethods = &main_methods;
    file->view = view;
    file->is_configuring = true;
    file->may_block = true;
    file->reads_left = UINT32_MAX;
    pthread_mutex_init(&file->reading, NULL);
    atomic_fetch_add(&view->references, 1);
    atomic_fetch_add(&view->database->connections, 1);
    pthread_mutex_lock(&view->mutex);
    file->next = view->connections;
    view->connections = file;
    pthread_mutex_unlock(&view->mutex);
}

rp_main_file *rp_main_file_of(struct sqlite3 *connection) {
    sqlite3_file *file = NULL;
    int rc = sqlite3_file_control(connection, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    if (rc != SQLITE_OK || file == NULL) return NULL;
    return file->pMethods == &main_methods || file->pMethods == &rp_private_methods ? (rp_main_file *)file : NULL;
}
