#ifndef DQLITE_SQL_FUNCTIONS_H
#define DQLITE_SQL_FUNCTIONS_H

#include <sqlite3.h>

#ifdef __cplusplus
extern "C" {
#endif

/// Returns a nonzero value if the running statement has to end.
typedef int (*sf_is_stopped)(void *context);

/// Returns a nonzero value if the application has a function with this name.
typedef int (*sf_is_taken)(void *context, const char *name);

/// Replaces SQLite's `instr`, `replace`, `trim`, `ltrim`, `rtrim`, and `json_patch` on a connection.
///
/// The time that the built-in functions take is proportional to the product of the sizes of their arguments, and SQLite
/// cannot interrupt a function call. These functions return the same results. `instr` and `replace` take time
/// proportional to the sum of the sizes. `trim` with a large set of characters asks `is_stopped` whether it has to end.
/// `json_patch` calls SQLite's function, unless its arguments are so large that it would take more than a few seconds.
///
/// Before SQLite 3.53, `json_set`, `json_insert`, and their relatives get such a guard too. It refuses a path that is
/// so deep that SQLite would overflow the stack.
///
/// It omits the names that are taken, because SQLite would prefer these functions to one with any number of arguments.
///
/// - Returns: SQLite's result code.
int sf_register(sqlite3 *connection, sf_is_stopped is_stopped, sf_is_taken is_taken, void *context);

#ifdef __cplusplus
}
#endif

#endif
