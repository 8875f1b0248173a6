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

// Returns how many bytes of its stack the calling thread uses, compared to the outermost of its calls to this function.
static inline size_t dqlite_stack_depth(void) {
    static _Thread_local uintptr_t outermost;
    uintptr_t frame = (uintptr_t)__builtin_frame_address(0);
    if (frame > outermost) outermost = frame;
    return outermost - frame;
}

#endif
