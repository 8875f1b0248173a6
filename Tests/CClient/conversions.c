// Reads values as other types, and compares the results with plain SQLite.
#include "support.h"

#include <locale.h>
#include <math.h>
#include <sanitizer/lsan_interface.h>
#include <sqlite3.h>

// SQLite's own conversion of text can be off in the last bit.
static bool is_close(double actual, double expected) {
    return actual == expected || (isfinite(expected) && fabs(actual - expected) <= fabs(expected) * 0x1p-51);
}

static double real_of(const char *text) {
    char local[64];
    snprintf(local, sizeof local, "%s", text);
    char *point = strchr(local, '.');
    if (point) *point = *localeconv()->decimal_point;
    return strtod(local, NULL);
}

// Returns the text of a REAL with 15 digits, or NULL if that is another number.
static const char *short_text(double real, char text[64]) {
    sqlite3_snprintf(64, text, "%!.15g", real);
    return real_of(text) == real ? text : NULL;
}

static void compare_row(const dqlite_client_stmt *row, sqlite3_stmt *expected) {
#define HOLDS(condition) check(condition, sqlite3_column_name(expected, column), NULL, __FILE__, __LINE__)
    const char *texts[128];
    int count = sqlite3_column_count(expected);
    CHECK(dqlite_client_column_count(row) == count && count <= 128);
    for (int column = 0; column < count; column++) texts[column] = dqlite_client_column_text(row, column);
    for (int column = 0; column < count; column++) {
        HOLDS(dqlite_client_column_type(row, column) == sqlite3_column_type(expected, column));
        HOLDS(dqlite_client_column_int64(row, column) == sqlite3_column_int64(expected, column));
        HOLDS(is_close(dqlite_client_column_double(row, column), sqlite3_column_double(expected, column)));
        const char *text = (const char *)sqlite3_column_text(expected, column);
        if (dqlite_client_column_type(row, column) == SQLITE_FLOAT) {
            // Versions of SQLite differ in the digits that they write.
            char buffer[64];
            text = short_text(sqlite3_column_double(expected, column), buffer);
            HOLDS(real_of(texts[column]) == sqlite3_column_double(expected, column) && !strchr(texts[column], ','));
            HOLDS(!text || strcmp(texts[column], text) == 0);
            HOLDS(dqlite_client_column_size(row, column) == (int)strlen(texts[column]));
        } else {
            HOLDS(text && texts[column] ? strcmp(texts[column], text) == 0 : text == texts[column]);
            HOLDS(dqlite_client_column_size(row, column) == sqlite3_column_bytes(expected, column));
        }
        HOLDS(dqlite_client_column_blob(row, column) == texts[column]);
    }
}

static void compare_values(dqlite_client *client, sqlite3 *plain, const char *sql) {
    sqlite3_stmt *expected;
    CHECK(sqlite3_prepare_v2(plain, sql, -1, &expected, NULL) == SQLITE_OK && sqlite3_step(expected) == SQLITE_ROW);
    dqlite_client_stmt *stmt = prepare(client, sql);
    ROW(stmt);
    compare_row(stmt, expected);
    dqlite_client_batch *batch;
    OK(dqlite_client_batch_new(client, &batch));
    OK(dqlite_client_batch_add(batch, stmt, DQLITE_CLIENT_ANY_CHANGES));
    OK(dqlite_client_batch_run(batch));
    sqlite3_reset(expected);
    CHECK(sqlite3_step(expected) == SQLITE_ROW);
    compare_row(dqlite_client_batch_row(batch, 0, 0), expected);
    dqlite_client_batch_free(batch);
    dqlite_client_finalize(stmt);
    sqlite3_finalize(expected);
}

static void columns_convert_as_in_sqlite(dqlite_client *client, sqlite3 *plain) {
    compare_values(
        client, plain,
        "SELECT strftime('%s', '2027-03-01'), '19.90', 12345, NULL, '', x'', x'31322e35', x'3100', "
        "-9223372036854775808,"
        "'9223372036854775807', '9223372036854775808', '-99999999999999999999', '0x10', 'infinity', 'nan', '1,5',"
        "'1e999',"
        "'1e-99999999999999999999', '1e99999999999999999999', printf('%.60c', '7'), '0.' || printf('%.60c', '0') || 5,"
        "0.0, -0.0, 1.0, -2.5, 0.1 + 0.2, 1e14, 1e15, 1e100, 1.5e-7, 0.0001, 1e-5, 9e999, -9e999, 123456789.125, 1 / "
        "3.0");
    const char *pieces[] = {"0", "1", "25", "907", ".", ".", "e", "E", "-", "+", " ", "\t", "x", "é"};
    unsigned seed = 1;
    for (int round = 0; round < 30; round++) {
        char sql[8192] = "SELECT 1";
        for (int column = 0; column < 50; column++) {
            strcat(sql, ", '");
            for (int count = rand_r(&seed) % 6; count > 0; count--) {
                strcat(sql, pieces[(size_t)rand_r(&seed) % (sizeof pieces / sizeof *pieces)]);
            }
            snprintf(
                sql + strlen(sql), 64, "', %d.%de%d", rand_r(&seed) % 2000 - 1000, rand_r(&seed) % 100000,
                rand_r(&seed) % 60 - 30);
        }
        compare_values(client, plain, sql);
    }
}

// run.py provides this locale.
static void decimal_comma_changes_nothing(dqlite_client *client, sqlite3 *plain) {
    // With this variable, glibc leaks a string.
    CHECK(setenv("LOCPATH", ".", 1) == 0);
    __lsan_disable();
    CHECK(setlocale(LC_NUMERIC, "comma") && strcmp(localeconv()->decimal_point, ",") == 0);
    __lsan_enable();
    CHECK(unsetenv("LOCPATH") == 0);
    columns_convert_as_in_sqlite(client, plain);
    setlocale(LC_NUMERIC, "C");
}

void test_conversions(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "conversions");
    sqlite3 *plain;
    CHECK(sqlite3_open(":memory:", &plain) == SQLITE_OK);
    RUN(columns_convert_as_in_sqlite, client, plain);
    RUN(decimal_comma_changes_nothing, client, plain);
    sqlite3_close(plain);
    dqlite_client_close(client);
}
