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

static inline int dqlite_sqlite3_has_deferred_violation(sqlite3 *connection) {
    int current = 0;
    int highest = 0;
    sqlite3_db_status(connection, SQLITE_DBSTATUS_DEFERRED_FKS, &current, &highest, 0);
    return current != 0;
}

// Returns 1 if SQLite takes the value of a PRAGMA for ON, 0 if for OFF, and -1 without memory. It reads a boolean in a
// URI in the same way.
static inline int dqlite_sqlite3_boolean(const char *value) {
    const char *parameter[] = {"value", value};
    const char *name = sqlite3_create_filename("", "", "", 1, parameter);
    if (!name) return -1;
    int is_on = sqlite3_uri_boolean(name, "value", 0);
    sqlite3_free_filename((char *)name);
    return is_on;
}

// Returns how many bytes of its stack the calling thread uses, compared to the outermost of its calls to this function.
static inline size_t dqlite_stack_depth(void) {
    static _Thread_local uintptr_t outermost;
    uintptr_t frame = (uintptr_t)__builtin_frame_address(0);
    if (frame > outermost) outermost = frame;
    return outermost - frame;
}

#endif
