#ifndef DQLITE_JSON_GUARDS_H
#define DQLITE_JSON_GUARDS_H

#include "sql_functions.h"

/// Puts a check of the arguments before each of SQLite's JSON functions that needs one. Returns SQLite's result code.
int sf_guard_json(sqlite3 *connection, sf_is_taken is_taken, void *context);

#endif
