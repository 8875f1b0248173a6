#ifndef DQLITE_CSQLITE_H
#define DQLITE_CSQLITE_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

// Swift cannot call the variadic function sqlite3_db_config. This wrapper sets the options that take an on/off value.
static inline int dqlite_sqlite3_set(sqlite3 *connection, int setting, int on) {
    return sqlite3_db_config(connection, setting, on, (int *)0);
}

// Lets a connection plan its queries as a library without SQLITE_ENABLE_STAT4 does. SQLite has no other switch for
// this alone. The number of the optimization is the same in all versions.
static inline void dqlite_sqlite3_ignore_stat4(sqlite3 *connection) {
    const unsigned stat4 = 0x800;
    if (sqlite3_compileoption_used("ENABLE_STAT4")) {
        sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, connection, stat4);
    }
}

// Loads an extension into a connection, whose SQL still cannot do so. Pass `*error` to sqlite3_free afterwards.
static inline int dqlite_sqlite3_load_extension(sqlite3 *connection, const char *path, char **error) {
#ifdef __APPLE__
    (void)connection;
    (void)path;
    *error = sqlite3_mprintf("%s", "the SQLite of macOS cannot load extensions");
    return SQLITE_ERROR;
#else
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 1);
    int result = sqlite3_load_extension(connection, path, NULL, error);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0);
    return result;
#endif
}

static inline int dqlite_sqlite3_has_foreign_keys(sqlite3 *connection) {
    int is_on = 0;
    sqlite3_db_config(connection, SQLITE_DBCONFIG_ENABLE_FKEY, -1, &is_on);
    return is_on;
}

// Returns whether `PRAGMA foreign_keys = value` asks for OFF in vain. SQLite reads a boolean in a URI in the same way.
static inline int dqlite_sqlite3_keeps_foreign_keys(sqlite3 *connection, const char *value) {
    if (!dqlite_sqlite3_has_foreign_keys(connection) || sqlite3_get_autocommit(connection)) return 0;
    const char *parameter[] = {"value", value};
    const char *name = sqlite3_create_filename("", "", "", 1, parameter);
    int asks_for_on = sqlite3_uri_boolean(name, "value", 0);
    sqlite3_free_filename((char *)name);
    return !asks_for_on;
}

typedef void dqlite_update_hook(void *, int, const char *, const char *, sqlite3_int64);
typedef void dqlite_preupdate_hook(void *, sqlite3 *, int, const char *, const char *, sqlite3_int64, sqlite3_int64);

// Calls one of the hooks for each changed row. Only the second sees tables WITHOUT ROWID, but some builds lack it.
static inline void dqlite_sqlite3_watch_rows(
    sqlite3 *connection, dqlite_update_hook *after, dqlite_preupdate_hook *before, void *context) {
#ifndef __APPLE__
    extern void *sqlite3_preupdate_hook(sqlite3 *, dqlite_preupdate_hook *, void *) __attribute__((weak));
    if (sqlite3_preupdate_hook) {
        sqlite3_preupdate_hook(connection, before, context);
        return;
    }
#endif
    (void)before;
    sqlite3_update_hook(connection, after, context);
}

// Returns how many bytes of its stack the calling thread uses, compared to the outermost of its calls to this function.
static inline size_t dqlite_stack_depth(void) {
    static _Thread_local uintptr_t outermost;
    uintptr_t frame = (uintptr_t)__builtin_frame_address(0);
    if (frame > outermost) outermost = frame;
    return outermost - frame;
}

#endif
