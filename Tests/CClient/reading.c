// Counts, names, and results that overlap. Plain SQLite provides the expected values.
#include "support.h"

#include <sqlite3.h>

static void counts_describe_the_last_write(dqlite_client *client, sqlite3 *plain) {
    const char *schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v, replace); INSERT INTO t VALUES (1000, 1, 5)";
    OK(dqlite_client_exec(client, schema));
    CHECK(sqlite3_exec(plain, schema, NULL, NULL, NULL) == SQLITE_OK);
    const char *statements[] = {
        "UPDATE t SET v = 2 WHERE id = 1000",
        ";update t SET v = 3 WHERE id = 77777",
        "/* two */ INSERT INTO t (id) VALUES (7), (8)",
        "SELECT 'RETURNING' WHERE 0",
        "WITH n AS (SELECT 9) REPLACE INTO t (id) SELECT * FROM n",
        "DELETE FROM t WHERE id < 10",
    };
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    for (size_t index = 0; index < sizeof statements / sizeof *statements; index++) {
        dqlite_client_stmt *stmt = prepare(client, statements[index]);
        DONE(stmt);
        dqlite_client_finalize(stmt);
        CHECK(sqlite3_exec(plain, statements[index], NULL, NULL, NULL) == SQLITE_OK);
        CHECK(dqlite_client_changes(client) == sqlite3_changes(plain));
        CHECK(index < 2 || dqlite_client_last_insert_rowid(client) == sqlite3_last_insert_rowid(plain));
    }
    OK(dqlite_client_commit(client));
    CHECK(integer(client, "WITH a AS (SELECT replace FROM t) SELECT replace(replace, 5, 6) + 0 FROM a") == 6);
    CHECK(integer(client, "INSERT INTO t (id) VALUES (3) RETURNING id") == 3);
    CHECK(dqlite_client_changes(client) == 1);
    CHECK(dqlite_client_last_insert_rowid(client) == 3);
}

static bool are_equal(const char *one, const char *other) {
    return one && other ? strcmp(one, other) == 0 : one == other;
}

static void compare_columns(const dqlite_client_stmt *stmt, sqlite3_stmt *expected) {
    CHECK(dqlite_client_column_count(stmt) == sqlite3_column_count(expected));
    for (int column = -1; column <= sqlite3_column_count(expected); column++) {
        CHECK(are_equal(dqlite_client_column_name(stmt, column), sqlite3_column_name(expected, column)));
        CHECK(are_equal(dqlite_client_column_decltype(stmt, column), sqlite3_column_decltype(expected, column)));
    }
}

static void names_and_types_are_those_of_sqlite(dqlite_client *client, sqlite3 *plain) {
    const char *pieces[] = {"?",  "?2",         "?7", ":a",    ":ab",         "$::a", "@a",
                            "$a", "$a::b(c;')", ":é", "':a?'", "id /* :z */", "v"};
    unsigned seed = 1;
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_DECLARED_TYPES, 1));
    for (int round = 0; round < 200; round++) {
        char sql[256] = "SELECT 1 AS a$b";
        for (int count = rand_r(&seed) % 7; count > 0; count--) {
            strcat(strcat(sql, ", "), pieces[(size_t)rand_r(&seed) % (sizeof pieces / sizeof *pieces)]);
        }
        strcat(sql, " FROM t -- ?9");
        sqlite3_stmt *expected;
        CHECK(sqlite3_prepare_v2(plain, sql, -1, &expected, NULL) == SQLITE_OK);
        dqlite_client_stmt *stmt = prepare(client, sql);
        for (int index = 0; index <= sqlite3_bind_parameter_count(expected) + 1; index++) {
            const char *name = sqlite3_bind_parameter_name(expected, index);
            check(are_equal(dqlite_client_parameter_name(stmt, index), name), sql, NULL, __FILE__, __LINE__);
            CHECK(!name || dqlite_client_parameter_index(stmt, name) == index);
            dqlite_client_bind_null(stmt, index);
        }
        CHECK(dqlite_client_parameter_index(stmt, ":z") == 0);
        compare_columns(stmt, expected);
        ROW(stmt);
        compare_columns(stmt, expected);
        OK(dqlite_client_reset(stmt));
        dqlite_client_clear_bindings(stmt);
        CHECK((dqlite_client_step(stmt) == DQLITE_CLIENT_MISUSE) == (sqlite3_bind_parameter_count(expected) > 0));
        dqlite_client_finalize(stmt);
        sqlite3_finalize(expected);
    }
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_DECLARED_TYPES, 0));
    FAILS(dqlite_client_exec(client, "INSERT INTO t (id, v) VALUES (1, ?)"), MISUSE, NOT_COMMITTED, "has a parameter");
}

#define NUMBERS(limit) "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT " #limit ") "

static void other_statements_run_between_rows(dqlite_client *client) {
    OK(dqlite_client_exec(client, "CREATE TABLE copy (i)"));
    dqlite_client_stmt *select = prepare(client, NUMBERS(300) "SELECT i, zeroblob(10000) FROM n");
    dqlite_client_stmt *insert = prepare(client, "INSERT INTO copy VALUES (?)");
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    for (int row = 1; row <= 300; row++) {
        ROW(select);
        OK(dqlite_client_bind_int64(insert, 1, dqlite_client_column_int64(select, 0)));
        OK(dqlite_client_execute(insert));
        CHECK(dqlite_client_column_int64(select, 0) == row);
    }
    DONE(select);
    OK(dqlite_client_commit(client));
    CHECK(integer(client, "SELECT sum(i) FROM copy") == 300 * 301 / 2);

    // A rollback resets only the statements of its transaction.
    dqlite_client_stmt *inner = prepare(client, "VALUES (1), (2)");
    for (int row = 1; row <= 3; row++) {
        ROW(select);
        OK(dqlite_client_begin(client, DQLITE_CLIENT_DEFERRED));
        ROW(inner);
        CHECK(dqlite_client_column_int64(select, 0) == row && dqlite_client_column_int64(inner, 0) == 1);
        dqlite_client_rollback(client);
    }
    dqlite_client_finalize(inner);
    dqlite_client_finalize(insert);
    dqlite_client_finalize(select);
}

static void unread_rows_keep_their_error_and_have_a_limit(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(
        client, NUMBERS(100) "SELECT zeroblob(10000), iif(i < 100, 0, abs(-9223372036854775807 - i / 100)) FROM n");
    ROW(stmt);
    CHECK(integer(client, "SELECT 5") == 5);
    int rows = 1, status;
    while ((status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW) rows++;
    FAILS(status, ERROR, NOT_COMMITTED, "integer overflow");
    CHECK(rows > 50);
    dqlite_client_finalize(stmt);

    stmt = prepare(client, NUMBERS(80) "SELECT i, zeroblob(1000000) FROM n");
    ROW(stmt);
    FAILS(dqlite_client_exec(client, "SELECT 1"), TOO_BIG, NOT_COMMITTED, "unread rows");
    for (int row = 2; row <= 80; row++) {
        ROW(stmt);
        CHECK(dqlite_client_column_int64(stmt, 0) == row);
        if (row == 40) OK(dqlite_client_exec(client, "SELECT 1"));
    }
    DONE(stmt);
    dqlite_client_finalize(stmt);
}

void test_reading(const char *addresses) {
    CHECK(strcmp(dqlite_client_version(), DQLITE_CLIENT_VERSION) == 0);
    dqlite_client *client = open_patiently(addresses, "reading");
    sqlite3 *plain;
    CHECK(sqlite3_open(":memory:", &plain) == SQLITE_OK);
    RUN(counts_describe_the_last_write, client, plain);
    RUN(names_and_types_are_those_of_sqlite, client, plain);
    RUN(other_statements_run_between_rows, client);
    RUN(unread_rows_keep_their_error_and_have_a_limit, client);
    sqlite3_close(plain);
    dqlite_client_close(client);
}
