// The VFSes of a database, one for each kind of view, and the connections that use them. They can open only the
// database file and its WAL; temporary files go to the system's default VFS. Each VFS is registered under its own name.

#include <stdio.h>
#include <string.h>

#include "internal.h"

// Returns the name that SQLite knows the database by. It has no directory, because PRAGMA database_list shows it to
// clients.
static const char *file_name(const rp_database *database) {
    const char *slash = strrchr(database->file.path, '/');
    return slash == NULL ? database->file.path : slash + 1;
}

// Returns `true` if `name` is the name of the database followed by `suffix`.
static bool is_ours(rp_vfs *vfs, const char *name, const char *suffix) {
    const char *own = file_name(vfs->database);
    size_t length = strlen(own);
    return name != NULL && strncmp(name, own, length) == 0 && strcmp(name + length, suffix) == 0;
}

static int open_main(rp_vfs *vfs, rp_main_file *file) {
    rp_database *database = vfs->database;
    if (vfs->kind != RP_OVERLAY) {
        rp_main_file_init(file, database->committed);
        if (vfs->kind == RP_PRIVATE) file->base.pMethods = &rp_private_methods;
        return SQLITE_OK;
    }
    pthread_mutex_lock(&database->overlay_mutex);
    rp_view *overlay = database->overlay;
    if (overlay != NULL) rp_main_file_init(file, overlay);
    pthread_mutex_unlock(&database->overlay_mutex);
    return overlay != NULL ? SQLITE_OK : RP_NOT_LEADER;
}

static int vfs_open(sqlite3_vfs *base, const char *name, sqlite3_file *file, int flags, int *out_flags) {
    rp_vfs *vfs = (rp_vfs *)base;
    file->pMethods = NULL;
    const int temporary =
        SQLITE_OPEN_TEMP_DB | SQLITE_OPEN_TEMP_JOURNAL | SQLITE_OPEN_TRANSIENT_DB | SQLITE_OPEN_SUBJOURNAL;
    if (flags & temporary) return rp_temporary_file_open(vfs, name, file, flags, out_flags);
    if (out_flags != NULL) *out_flags = flags;
    if ((flags & SQLITE_OPEN_MAIN_DB) && is_ours(vfs, name, "")) return open_main(vfs, (rp_main_file *)file);
    if ((flags & SQLITE_OPEN_WAL) && is_ours(vfs, name, "-wal")) {
        rp_wal_file_init((rp_wal_file *)file, (rp_main_file *)sqlite3_database_file_object(name));
        return SQLITE_OK;
    }
    return SQLITE_CANTOPEN; // other databases (ATTACH, VACUUM INTO), rollback journals, and super-journals
}

static int vfs_delete(sqlite3_vfs *base, const char *name, int sync) {
    rp_vfs *vfs = (rp_vfs *)base;
    if (is_ours(vfs, name, "-wal") || is_ours(vfs, name, "-journal")) return SQLITE_OK;
    if (is_ours(vfs, name, "")) return SQLITE_IOERR_DELETE;
    return vfs->real->xDelete(vfs->real, name, sync);
}

// Reports that the WAL exists, so that SQLite uses the WAL even before it has read page 1 (see pagerOpenWalIfPresent).
static int vfs_access(sqlite3_vfs *base, const char *name, int flags, int *out) {
    rp_vfs *vfs = (rp_vfs *)base;
    bool is_wal = is_ours(vfs, name, "-wal");
    *out = (is_wal && vfs->kind != RP_PRIVATE) || is_ours(vfs, name, "");
    if (*out || is_wal || is_ours(vfs, name, "-journal")) return SQLITE_OK;
    return vfs->real->xAccess(vfs->real, name, flags, out);
}

static int vfs_full_pathname(sqlite3_vfs *base, const char *name, int size, char *out) {
    rp_vfs *vfs = (rp_vfs *)base;
    if (!is_ours(vfs, name, "")) return vfs->real->xFullPathname(vfs->real, name, size, out);
    // Return the name unchanged. SQLite's own function would add a directory, and is_ours() would reject the result.
    if ((int)strlen(name) >= size) return SQLITE_CANTOPEN;
    strcpy(out, name);
    return SQLITE_OK;
}

int rp_vfs_init(rp_vfs *vfs, rp_database *database, rp_view_kind kind) {
    sqlite3_vfs *real = sqlite3_vfs_find(NULL);
    if (real == NULL) return SQLITE_ERROR;
    vfs->base = *real; // keep its functions for random numbers and sleeping
    vfs->real = real;
    vfs->database = database;
    vfs->kind = kind;
    const char *view = kind == RP_OVERLAY ? "overlay" : kind == RP_PRIVATE ? "private" : "committed";
    snprintf(vfs->name, sizeof vfs->name, "replica-%p-%s", (void *)database, view);
    vfs->base.zName = vfs->name;
    vfs->base.pNext = NULL;
    int sizes[] = {rp_temporary_file_size(real->szOsFile), (int)sizeof(rp_main_file), (int)sizeof(rp_wal_file)};
    for (int i = 0; i < 3; i++) {
        if (sizes[i] > vfs->base.szOsFile) vfs->base.szOsFile = sizes[i];
    }
    vfs->base.xOpen = vfs_open;
    vfs->base.xDelete = vfs_delete;
    vfs->base.xAccess = vfs_access;
    vfs->base.xFullPathname = vfs_full_pathname;
    if (real->iVersion >= 2 && real->xCurrentTimeInt64 != NULL) vfs->base.xCurrentTimeInt64 = rp_vfs_current_time;
    return SQLITE_OK;
}

// SQLite keeps all VFSes in one list, which it searches for each change. A follower opens thousands of databases
// without any connection, so only the first connection registers a VFS. It does no harm if two threads do so.
static int rp_vfs_register(rp_vfs *vfs) {
    if (atomic_load(&vfs->is_registered)) return SQLITE_OK;
    if (vfs->database == NULL) return SQLITE_ERROR; // the file is closed
    int rc = sqlite3_vfs_register(&vfs->base, 0);
    if (rc == SQLITE_OK) atomic_store(&vfs->is_registered, true);
    return rc;
}

void rp_vfs_unregister(rp_vfs *vfs) {
    if (atomic_exchange(&vfs->is_registered, false)) sqlite3_vfs_unregister(&vfs->base);
}

// MARK: Connections

// Returns a URI that means nothing but a name, which SQLite could otherwise take for a URI. Free it with sqlite3_free.
static char *uri_of(const char *name) {
    sqlite3_str *uri = sqlite3_str_new(NULL);
    sqlite3_str_appendall(uri, "file:");
    for (; *name != 0; name++) sqlite3_str_appendf(uri, "%%%02x", (unsigned char)*name);
    return sqlite3_str_finish(uri);
}

// Runs a PRAGMA that reads the schema. That can call functions which the caller has yet to replace, in a way that
// SQLite's own do not allow.
static int run_pragma(sqlite3 *connection, const char *sql) {
    int rc = sqlite3_exec(connection, sql, NULL, NULL, NULL);
    if (rc != SQLITE_CORRUPT) return rc;
    sqlite3_db_config(connection, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1, NULL);
    rc = sqlite3_exec(connection, sql, NULL, NULL, NULL);
    return rc == SQLITE_OK ? sqlite3_exec(connection, "PRAGMA writable_schema=RESET", NULL, NULL, NULL) : rc;
}

int rp_connection_open(rp_database *database, rp_view_kind kind, sqlite3 **out) {
    *out = NULL;
    if (kind == RP_OVERLAY) {
        pthread_mutex_lock(&database->overlay_mutex);
        bool exists = database->overlay != NULL;
        pthread_mutex_unlock(&database->overlay_mutex);
        if (!exists) return RP_NOT_LEADER;
    }
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE | SQLITE_OPEN_URI;
    sqlite3 *connection = NULL;
    char *uri = uri_of(file_name(database));
    int rc = uri == NULL ? SQLITE_NOMEM : rp_vfs_register(&database->vfs[kind]);
    if (rc == SQLITE_OK) rc = sqlite3_open_v2(uri, &connection, flags, database->vfs[kind].name);
    sqlite3_free(uri);
    rp_main_file *file = rc == SQLITE_OK ? rp_main_file_of(connection) : NULL;
    if (rc == SQLITE_OK && file == NULL) rc = SQLITE_ERROR;
    if (rc == SQLITE_OK) rc = sqlite3_db_config(connection, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    if (rc == SQLITE_OK) rc = sqlite3_wal_autocheckpoint(connection, 0);
    // Clients that query this setting should see FULL, because their transactions are durable. With this setting,
    // SQLite syncs after each transaction, which does nothing here. SQLite does not pad the WAL (see
    // rp_any_device_characteristics).
    if (rc == SQLITE_OK) rc = run_pragma(connection, "PRAGMA synchronous=FULL");
    if (rc == SQLITE_OK && kind == RP_COMMITTED) rc = sqlite3_exec(connection, "PRAGMA query_only=1", NULL, NULL, NULL);
    if (rc == SQLITE_OK && kind == RP_PRIVATE) {
        rc = run_pragma(connection, "PRAGMA journal_mode=MEMORY; PRAGMA cache_spill=OFF");
    }
    if (rc != SQLITE_OK) {
        sqlite3_close(connection);
        return rc;
    }
    file->is_configuring = false;
    *out = connection;
    return SQLITE_OK;
}

bool rp_connection_take_limit_hit(sqlite3 *connection) {
    rp_main_file *file = rp_main_file_of(connection);
    bool hit = file != NULL && file->limit_hit;
    if (hit) file->limit_hit = false;
    return hit;
}

int rp_connection_take_failed_read(sqlite3 *connection) {
    rp_main_file *file = rp_main_file_of(connection);
    int rc = file == NULL ? SQLITE_OK : file->failed_read;
    if (rc != SQLITE_OK) file->failed_read = SQLITE_OK;
    return rc;
}

bool rp_connection_take_would_block(sqlite3 *connection) {
    rp_main_file *file = rp_main_file_of(connection);
    bool hit = file != NULL && file->would_block;
    if (hit) file->would_block = false;
    return hit;
}

void rp_connection_limit_reads(sqlite3 *connection, uint32_t pages) {
    rp_main_file *file = rp_main_file_of(connection);
    if (file != NULL) file->reads_left = pages;
}

uint64_t rp_connection_record_reads(sqlite3 *connection, uint32_t *pages, uint32_t capacity) {
    rp_main_file *file = rp_main_file_of(connection);
    if (file == NULL) return 0;
    uint64_t count = file->record.count;
    file->record = (rp_read_record){.pages = pages, .capacity = pages == NULL ? 0 : capacity, .count = 0};
    return count;
}

void rp_connection_set_blocking(sqlite3 *connection, bool may_block) {
    rp_main_file *file = rp_main_file_of(connection);
    if (file != NULL) file->may_block = may_block;
}
