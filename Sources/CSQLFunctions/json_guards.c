// Checks the arguments of JSON functions that could take minutes, or overflow the stack.
//
// A connection cannot call a built-in function that it has replaced, so each guard calls it on a connection of its own.
#include "json_guards.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/// Returns the reason for refusing a call, or NULL.
typedef const char *(*objection)(int count, sqlite3_value **arguments);

struct guard {
    const char *name;
    objection object;
    sqlite3 *connection;
    /// The statement of the last call, and the shape of its arguments.
    sqlite3_stmt *statement;
    int count;
    uint64_t subtypes;
    /// The arguments of the running call.
    sqlite3_value **arguments;
};

// MARK: Objections

/// The maximum product of the sizes of the arguments. SQLite needs about a second for it, because it searches the first
/// object for each member of the second one.
static const int64_t PATCH_LIMIT = (int64_t)1 << 34;

static const char *object_to_patch(int count, sqlite3_value **arguments) {
    (void)count;
    bool is_large = (int64_t)sqlite3_value_bytes(arguments[0]) * sqlite3_value_bytes(arguments[1]) > PATCH_LIMIT;
    return is_large ? "the arguments of json_patch are too large" : NULL;
}

/// The maximum number of dots and opening brackets in the paths of a call. SQLite before 3.53 recurses for each step
/// that it has to create, with less than 500 bytes of stack. It reads no JSON with more than 2,000 levels anyway.
enum { PATH_LIMIT = 100000 };

static const char *object_to_paths(int count, sqlite3_value **arguments) {
    int steps = 0;
    for (int index = 1; index < count; index += 2) {
        for (const unsigned char *next = sqlite3_value_text(arguments[index]); next != NULL && *next != 0; next++) {
            if ((*next == '.' || *next == '[') && ++steps > PATH_LIMIT) return "JSON path too deep";
        }
    }
    return NULL;
}

// MARK: Calls

/// Returns an argument of the running call with its subtype, by which SQLite tells JSON from text. A parameter has
/// none.
static void argument(sqlite3_context *context, int count, sqlite3_value **position) {
    (void)count;
    struct guard *guard = sqlite3_user_data(context);
    sqlite3_result_value(context, guard->arguments[sqlite3_value_int(position[0])]);
}

/// The flags SQLITE_SUBTYPE and SQLITE_RESULT_SUBTYPE. Versions before 3.45 ignore the second one, and their header
/// does not define it.
enum { READS_SUBTYPES = 0x100000, RETURNS_SUBTYPE = 0x1000000 };

/// The arguments from this position on always count as having a subtype.
enum { TRACKED_ARGUMENTS = 64 };

static bool has_subtype(const struct guard *guard, int index) {
    return index >= TRACKED_ARGUMENTS || (guard->subtypes >> index & 1) != 0;
}

/// Compiles the call of the built-in function, unless the last call had the same shape.
static int prepare(struct guard *guard, int count, sqlite3_value **arguments) {
    uint64_t subtypes = 0;
    for (int index = 0; index < count && index < TRACKED_ARGUMENTS; index++) {
        if (sqlite3_value_subtype(arguments[index]) != 0) subtypes |= (uint64_t)1 << index;
    }
    if (guard->statement != NULL && guard->count == count && guard->subtypes == subtypes) return SQLITE_OK;
    sqlite3_finalize(guard->statement);
    guard->statement = NULL;
    guard->count = count;
    guard->subtypes = subtypes;
    if (guard->connection == NULL) {
        sqlite3 *connection = NULL;
        int result = sqlite3_open_v2(":memory:", &connection, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);
        if (result == SQLITE_OK) {
            int flags = SQLITE_UTF8 | RETURNS_SUBTYPE;
            result = sqlite3_create_function(connection, "argument", 1, flags, guard, argument, NULL, NULL);
        }
        if (result != SQLITE_OK) {
            sqlite3_close(connection);
            return result;
        }
        guard->connection = connection;
    }
    sqlite3_str *text = sqlite3_str_new(NULL);
    sqlite3_str_appendf(text, "SELECT %s(", guard->name);
    for (int index = 0; index < count; index++) {
        if (index > 0) sqlite3_str_appendall(text, ", ");
        if (has_subtype(guard, index)) {
            sqlite3_str_appendf(text, "argument(%d)", index);
        } else {
            sqlite3_str_appendf(text, "?%d", index + 1);
        }
    }
    sqlite3_str_appendall(text, ")");
    char *sql = sqlite3_str_finish(text);
    int result = sql == NULL ? SQLITE_NOMEM : sqlite3_prepare_v2(guard->connection, sql, -1, &guard->statement, NULL);
    sqlite3_free(sql);
    return result;
}

/// Binds an argument without a copy of its text.
static int bind(sqlite3_stmt *statement, int position, sqlite3_value *value) {
    if (sqlite3_value_type(value) != SQLITE_TEXT) return sqlite3_bind_value(statement, position, value);
    const char *text = (const char *)sqlite3_value_text(value);
    if (text == NULL) return SQLITE_NOMEM;
    // With an explicit size, SQLite would copy the text to terminate it.
    int size = sqlite3_value_bytes(value);
    return sqlite3_bind_text(statement, position, text, strlen(text) == (size_t)size ? -1 : size, SQLITE_STATIC);
}

static void call(sqlite3_context *context, int count, sqlite3_value **arguments) {
    struct guard *guard = sqlite3_user_data(context);
    const char *reason = guard->object(count, arguments);
    if (reason != NULL) {
        sqlite3_result_error(context, reason, -1);
        return sqlite3_result_error_code(context, SQLITE_TOOBIG);
    }
    int result = prepare(guard, count, arguments);
    if (result != SQLITE_OK) return sqlite3_result_error_code(context, result);
    int limit = sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LENGTH, -1);
    sqlite3_limit(guard->connection, SQLITE_LIMIT_LENGTH, limit);
    guard->arguments = arguments;
    for (int index = 0; index < count && result == SQLITE_OK; index++) {
        if (!has_subtype(guard, index)) result = bind(guard->statement, index + 1, arguments[index]);
    }
    if (result == SQLITE_OK) result = sqlite3_step(guard->statement);
    if (result == SQLITE_ROW) {
        // This also copies the subtype.
        sqlite3_result_value(context, sqlite3_column_value(guard->statement, 0));
    } else {
        sqlite3_result_error(context, sqlite3_errmsg(guard->connection), -1);
        sqlite3_result_error_code(context, result);
    }
    sqlite3_reset(guard->statement);
    sqlite3_clear_bindings(guard->statement);
}

static void close_guard(void *data) {
    struct guard *guard = data;
    sqlite3_finalize(guard->statement);
    sqlite3_close(guard->connection);
    sqlite3_free(guard);
}

int sf_guard_json(sqlite3 *connection, sf_is_taken is_taken, void *context) {
    static const struct {
        const char *name;
        int count;
        objection object;
        /// The first version with the function, and the first one that needs no guard.
        int since, until;
    } functions[] = {
        {"json_patch", 2, object_to_patch, 0, INT32_MAX},
        {"jsonb_patch", 2, object_to_patch, 3045000, INT32_MAX},
        {"json_set", -1, object_to_paths, 0, 3053000},
        {"json_insert", -1, object_to_paths, 0, 3053000},
        {"jsonb_set", -1, object_to_paths, 3045000, 3053000},
        {"jsonb_insert", -1, object_to_paths, 3045000, 3053000},
        {"json_array_insert", -1, object_to_paths, 3052000, 3053000},
        {"jsonb_array_insert", -1, object_to_paths, 3052000, 3053000},
    };
    int version = sqlite3_libversion_number(), result = SQLITE_OK;
    for (unsigned index = 0; index < sizeof functions / sizeof *functions && result == SQLITE_OK; index++) {
        const char *name = functions[index].name;
        if (version < functions[index].since || version >= functions[index].until || is_taken(context, name)) continue;
        struct guard *guard = sqlite3_malloc(sizeof *guard);
        if (guard == NULL) return SQLITE_NOMEM;
        *guard = (struct guard){.name = name, .object = functions[index].object};
        int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS | READS_SUBTYPES | RETURNS_SUBTYPE;
        result = sqlite3_create_function_v2(
            connection, name, functions[index].count, flags, guard, call, NULL, NULL, close_guard);
    }
    return result;
}
