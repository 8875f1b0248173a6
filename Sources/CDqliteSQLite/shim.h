#ifndef DQLITE_CSQLITE_H
#define DQLITE_CSQLITE_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

// Swift cannot call the variadic function sqlite3_db_config. This wrapper sets the options that take an on/off value.
static inline int dqlite_sqlite3_set(sqlite3 *connection, int setting, int on) {
    return sqlite3_db_config(connection, setting, on, (int *)0);
}

// Turns off the optimizations that would make libraries differ. SQLite has no other switch for them, and their bits are
// the same in all versions.
static inline void dqlite_sqlite3_limit_optimizations(sqlite3 *connection) {
    // From 3.55 on, SQLite reads 64 bits. Earlier versions read the lower half.
    sqlite3_uint64 disabled = 0;
    // With STAT4, SQLite compiles a statement again for each new parameter that it compares with an indexed column.
    // SQLITE_DBCONFIG_ENABLE_QPSG prevents that too, but then `LIKE ?` and partial indexes scan the table.
    const sqlite3_uint64 stat4 = 0x800;
    if (sqlite3_compileoption_used("ENABLE_STAT4")) disabled |= stat4;
    // Before 3.44, Bloom filters lose rows of joins, for example if a collation equates texts of different lengths.
    // From 3.47 to 3.49, they lose rows of IN with a compound subquery.
    const sqlite3_uint64 bloom_filter = 0x80000;
    const int version = sqlite3_libversion_number();
    if (version < 3044000 || (version >= 3047000 && version < 3050000)) disabled |= bloom_filter;
    if (disabled != 0) sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, connection, disabled);
}

// Gives a new connection the same behavior with every build of SQLite (rule 19). These are the defaults of SQLite's
// own sources and of Debian. Apple's build, for example, has legacy_alter_table on. This does not read the database.
//
// It leaves out case_sensitive_like, because after that PRAGMA, SQLite rejects each schema that has LIKE in an index.
static inline int dqlite_sqlite3_standardize(sqlite3 *connection) {
    dqlite_sqlite3_limit_optimizations(connection);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_DEFENSIVE, 0);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_DQS_DDL, 1);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_DQS_DML, 1);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_ENABLE_FKEY, 0);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_ENABLE_QPSG, 0);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, 0);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_LEGACY_FILE_FORMAT, 0);
    dqlite_sqlite3_set(connection, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 1);
    return sqlite3_exec(
        connection, "PRAGMA automatic_index = 1; PRAGMA recursive_triggers = 0; PRAGMA reverse_unordered_selects = 0",
        NULL, NULL, NULL);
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
