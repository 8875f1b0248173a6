// SQLite's temporary files, such as those for sorting and for TEMP tables. SQLite's default VFS reads and writes them.
// The functions here only choose their directory, limit their size, and pace large ones.

#include <stdlib.h>
#include <string.h>

#include "internal.h"

struct rp_quota {
    atomic_uint references; // one for the creator, and one for each database and file
    atomic_llong used;
    long long limit;
    rp_disk disk;
};

// Above this size, a file grows in steps with a sync each.
#define LARGE_FILE (256 << 20)
#define STEP (RP_STEP_PAGES * RP_PAGE_SIZE)
// A file reserves its disk space in steps of this size.
#define ROOM_STEP (1 << 20)

static _Thread_local bool limit_hit;

rp_quota *rp_quota_create(int64_t limit) {
    rp_quota *quota = malloc(sizeof *quota);
    if (quota == NULL) return NULL;
    atomic_init(&quota->references, 1);
    atomic_init(&quota->used, 0);
    quota->limit = limit;
    quota->disk = (rp_disk){0};
    return quota;
}

void rp_quota_set_disk(rp_quota *quota, rp_disk disk) {
    quota->disk = disk;
}

bool rp_room_extend(rp_room *room, rp_quota *quota, int64_t size) {
    int64_t start = room->end > ROOM_STEP ? room->end : ROOM_STEP;
    if (size <= start || quota == NULL || quota->disk.reserve == NULL) return true;
    rp_room_release(room, quota);
    int64_t end = (size + ROOM_STEP - 1) / ROOM_STEP * ROOM_STEP;
    room->reservation = quota->disk.reserve(quota->disk.context, end - start);
    if (room->reservation != NULL) room->end = end;
    return room->reservation != NULL;
}

void rp_room_release(rp_room *room, rp_quota *quota) {
    if (room->reservation != NULL) quota->disk.release(room->reservation);
    room->reservation = NULL;
}

rp_quota *rp_quota_retain(rp_quota *quota) {
    if (quota != NULL) atomic_fetch_add_explicit(&quota->references, 1, memory_order_relaxed);
    return quota;
}

void rp_quota_release(rp_quota *quota) {
    if (quota == NULL || atomic_fetch_sub_explicit(&quota->references, 1, memory_order_acq_rel) != 1) return;
    if (quota->disk.release != NULL) quota->disk.release(quota->disk.context);
    free(quota);
}

int64_t rp_quota_used(rp_quota *quota) {
    return atomic_load_explicit(&quota->used, memory_order_relaxed);
}

bool rp_quota_take_hit(void) {
    bool hit = limit_hit;
    limit_hit = false;
    return hit;
}

typedef struct temporary_file {
    sqlite3_file base;
    rp_quota *quota;
    int64_t size;
    rp_room room;
    int64_t limit;      // for all files of the quota
    char *path;         // NULL if SQLite has chosen the name
    sqlite3_file *real; // directly after this structure
} temporary_file;

static void set_size(temporary_file *file, int64_t size) {
    atomic_fetch_add_explicit(&file->quota->used, size - file->size, memory_order_relaxed);
    file->size = size;
}

static int temporary_close(sqlite3_file *base) {
    temporary_file *file = (temporary_file *)base;
    int rc = file->real->pMethods->xClose(file->real);
    set_size(file, 0);
    rp_room_release(&file->room, file->quota);
    rp_quota_release(file->quota);
    sqlite3_free(file->path);
    return rc;
}

static int temporary_read(sqlite3_file *base, void *bytes, int count, sqlite3_int64 offset) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xRead(real, bytes, count, offset);
}

static int temporary_write(sqlite3_file *base, const void *bytes, int count, sqlite3_int64 offset) {
    temporary_file *file = (temporary_file *)base;
    int64_t size = file->size;
    if (offset + count > size) {
        set_size(file, offset + count);
        if (rp_quota_used(file->quota) > file->limit) {
            set_size(file, size);
            limit_hit = true;
            return SQLITE_FULL;
        }
        // A file whose name SQLite has chosen may be on another disk.
        if (file->path != NULL && !rp_room_extend(&file->room, file->quota, file->size)) {
            set_size(file, size);
            return rp_disk_full();
        }
    }
    int rc = file->real->pMethods->xWrite(file->real, bytes, count, offset);
    if (rc == SQLITE_OK && size > LARGE_FILE && size / STEP < file->size / STEP) {
        rc = file->real->pMethods->xSync(file->real, SQLITE_SYNC_NORMAL);
    }
    if (rc != SQLITE_OK) set_size(file, size);
    return rc == SQLITE_FULL ? rp_disk_full() : rc;
}

static int temporary_truncate(sqlite3_file *base, sqlite3_int64 size) {
    temporary_file *file = (temporary_file *)base;
    int rc = file->real->pMethods->xTruncate(file->real, size);
    if (rc != SQLITE_OK || size >= file->size) return rc;
    set_size(file, size);
    rp_room_release(&file->room, file->quota);
    file->room.end = size;
    return rc;
}

static int temporary_sync(sqlite3_file *base, int flags) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xSync(real, flags);
}

static int temporary_size(sqlite3_file *base, sqlite3_int64 *size) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xFileSize(real, size);
}

static int temporary_lock(sqlite3_file *base, int level) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xLock(real, level);
}

static int temporary_unlock(sqlite3_file *base, int level) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xUnlock(real, level);
}

static int temporary_check_reserved_lock(sqlite3_file *base, int *out) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xCheckReservedLock(real, out);
}

// Ignores size hints and chunk sizes, because they could make the file grow without a write.
static int temporary_control(sqlite3_file *base, int operation, void *argument) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    if (operation == SQLITE_FCNTL_SIZE_HINT || operation == SQLITE_FCNTL_CHUNK_SIZE) return SQLITE_OK;
    return real->pMethods->xFileControl(real, operation, argument);
}

static int temporary_sector_size(sqlite3_file *base) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xSectorSize(real);
}

static int temporary_device_characteristics(sqlite3_file *base) {
    sqlite3_file *real = ((temporary_file *)base)->real;
    return real->pMethods->xDeviceCharacteristics(real);
}

// Version 1 does not support memory mapping. A mapped file could also grow without a write.
static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = temporary_close,
    .xRead = temporary_read,
    .xWrite = temporary_write,
    .xTruncate = temporary_truncate,
    .xSync = temporary_sync,
    .xFileSize = temporary_size,
    .xLock = temporary_lock,
    .xUnlock = temporary_unlock,
    .xCheckReservedLock = temporary_check_reserved_lock,
    .xFileControl = temporary_control,
    .xSectorSize = temporary_sector_size,
    .xDeviceCharacteristics = temporary_device_characteristics,
};

int rp_temporary_file_size(int real_size) {
    return (int)sizeof(temporary_file) + real_size;
}

// Returns a new path next to the database, whose directory may be the only one that the process can write to. The
// suffix keeps the file from being taken for a database. SQLite removes the name as soon as the file is open.
char *rp_temporary_path(const char *database) {
    const char *slash = strrchr(database, '/');
    unsigned long long number;
    sqlite3_randomness(sizeof number, &number);
    // A VFS may look for parameters after the name, so it ends with two zeros.
    return sqlite3_mprintf(
        "%.*stemporary-%016llx-journal%c", slash == NULL ? 0 : (int)(slash + 1 - database), database, number, 0);
}

int rp_temporary_file_open(rp_vfs *vfs, const char *name, sqlite3_file *base, int flags, int *out_flags) {
    rp_quota *quota = vfs->database->quota;
    if (quota == NULL) return vfs->real->xOpen(vfs->real, name, base, flags, out_flags);
    char *path = NULL;
    if (name == NULL && getenv("SQLITE_TMPDIR") == NULL) {
        name = path = rp_temporary_path(vfs->database->file.path);
        if (path == NULL) return SQLITE_NOMEM;
    }
    temporary_file *file = (temporary_file *)base;
    sqlite3_file *real = (sqlite3_file *)(file + 1);
    real->pMethods = NULL;
    int rc = vfs->real->xOpen(vfs->real, name, real, flags, out_flags);
    if (rc != SQLITE_OK) {
        if (real->pMethods != NULL) real->pMethods->xClose(real);
        sqlite3_free(path);
        return rc;
    }
    *file = (temporary_file){.base = {&methods}, .quota = rp_quota_retain(quota), .path = path, .real = real};
    rp_statistics statistics = {0};
    if (vfs->database->quota_grows) rp_get_statistics(vfs->database, &statistics);
    file->limit = quota->limit + 2 * (int64_t)statistics.pages * RP_PAGE_SIZE;
    return SQLITE_OK;
}
