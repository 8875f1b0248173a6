// An extension for the nodes of scripts/soak, with the function and the collation of `TenantDefinitions`.
#include <sqlite3ext.h>
#include <string.h>

SQLITE_EXTENSION_INIT1

static void remainder_of(sqlite3_context *context, int count, sqlite3_value **values) {
    (void)count;
    sqlite3_result_int64(context, sqlite3_value_int64(values[0]) % 7);
}

static int backward(void *data, int left_size, const void *left, int right_size, const void *right) {
    (void)data;
    int order = memcmp(right, left, (size_t)(left_size < right_size ? left_size : right_size));
    return order != 0 ? order : right_size - left_size;
}

int sqlite3_extension_init(sqlite3 *database, char **error, const sqlite3_api_routines *api) {
    (void)error;
    SQLITE_EXTENSION_INIT2(api);
    int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC;
    int result = sqlite3_create_function(database, "remainder", 1, flags, NULL, remainder_of, NULL, NULL);
    return result != SQLITE_OK ? result : sqlite3_create_collation(database, "backward", SQLITE_UTF8, NULL, backward);
}
