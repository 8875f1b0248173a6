// Tests with three nodes whose leader stays.
#include "support.h"

#include <float.h>
#include <math.h>
#include <pthread.h>
#include <sanitizer/allocator_interface.h>
#include <stdatomic.h>

#define NUMBERS "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "

static bool is_text(dqlite_client_stmt *stmt, int column, const char *text) {
    return dqlite_client_column_type(stmt, column) == DQLITE_CLIENT_TEXT &&
           strcmp(dqlite_client_column_text(stmt, column), text) == 0;
}

// Stores the parameter of `insert`, and reads it back. SQLite's own typeof() and hex() must match.
static void store(
    dqlite_client *client, dqlite_client_stmt *insert, dqlite_client_stmt *select, const char *type, const char *hex) {
    OK(dqlite_client_reset(select));
    OK(dqlite_client_execute(insert));
    ROW(select);
    CHECK(is_text(select, 1, type));
    CHECK(!hex || is_text(select, 2, hex));
}

static void every_type_survives(dqlite_client *client) {
    OK(dqlite_client_exec(client, "CREATE TABLE v (id INTEGER PRIMARY KEY, value)"));
    dqlite_client_stmt *insert = prepare(client, "REPLACE INTO v VALUES (7, ?)");
    dqlite_client_stmt *select = prepare(client, "SELECT value AS \"größe\", typeof(value), hex(value) AS \"\" FROM v");
    const int64_t integers[] = {0, 1, -1, INT32_MAX + 1LL, INT64_MAX, INT64_MIN};
    for (size_t index = 0; index < sizeof integers / sizeof *integers; index++) {
        OK(dqlite_client_bind_int64(insert, 1, integers[index]));
        store(client, insert, select, "integer", integers[index] == -1 ? "2D31" : NULL);
        CHECK(dqlite_client_column_type(select, 0) == DQLITE_CLIENT_INTEGER);
        CHECK(dqlite_client_column_int64(select, 0) == integers[index]);
        CHECK(dqlite_client_column_double(select, 0) == (double)integers[index]);
    }
    CHECK(dqlite_client_changes(client) == 1 && dqlite_client_last_insert_rowid(client) == 7);
    const double reals[] = {0, -2.5, DBL_MIN, DBL_MAX, -INFINITY};
    const int64_t rounded[] = {0, -2, 0, INT64_MAX, INT64_MIN};
    for (size_t index = 0; index < sizeof reals / sizeof *reals; index++) {
        OK(dqlite_client_bind_double(insert, 1, reals[index]));
        store(client, insert, select, "real", reals[index] == -2.5 ? "2D322E35" : NULL);
        CHECK(dqlite_client_column_type(select, 0) == DQLITE_CLIENT_FLOAT);
        CHECK(dqlite_client_column_double(select, 0) == reals[index]);
        CHECK(dqlite_client_column_int64(select, 0) == rounded[index]);
    }
    const struct {
        const char *bytes, *hex;
    } strings[] = {{"", ""}, {"é🐘", "C3A9F09F9098"}, {"a\0b", "610062"}, {"\xff\0", "FF00"}};
    for (size_t index = 0; index < 2 * sizeof strings / sizeof *strings; index++) {
        const char *bytes = strings[index / 2].bytes, *hex = strings[index / 2].hex;
        int64_t size = (int64_t)strlen(hex) / 2;
        bool is_blob = index % 2;
        OK(is_blob ? dqlite_client_bind_blob(insert, 1, bytes, size) : dqlite_client_bind_text(insert, 1, bytes, size));
        store(client, insert, select, is_blob ? "blob" : "text", hex);
        CHECK(dqlite_client_column_type(select, 0) == (is_blob ? DQLITE_CLIENT_BLOB : DQLITE_CLIENT_TEXT));
        CHECK(dqlite_client_column_size(select, 0) == size);
        CHECK(memcmp(dqlite_client_column_blob(select, 0), bytes, (size_t)size + 1) == 0);
    }
    OK(dqlite_client_bind_text(insert, 1, "ab\0c", -1));
    store(client, insert, select, "text", "6162");
    OK(dqlite_client_bind_blob(insert, 1, NULL, 0));
    store(client, insert, select, "blob", "");
    OK(dqlite_client_bind_text(insert, 1, NULL, -1));
    store(client, insert, select, "null", "");
    CHECK(dqlite_client_column_type(select, 0) == DQLITE_CLIENT_NULL && !dqlite_client_column_blob(select, 0));
    CHECK(dqlite_client_column_type(select, 3) == DQLITE_CLIENT_NULL && !dqlite_client_column_text(select, -1));
    DONE(select);
    CHECK(dqlite_client_column_count(select) == 3 && strcmp(dqlite_client_column_name(select, 0), "größe") == 0);
    CHECK(strcmp(dqlite_client_column_name(select, 2), "") == 0 && !dqlite_client_column_name(select, 3));
    dqlite_client_finalize(insert);
    dqlite_client_finalize(select);
}

static void long_result_needs_little_memory(dqlite_client *client) {
    OK(dqlite_client_exec(
        client, "CREATE TABLE w (id INTEGER PRIMARY KEY, t TEXT);" NUMBERS
                "INSERT INTO w SELECT i, 'row ' || i FROM n LIMIT 50000"));
    CHECK(dqlite_client_changes(client) == 50000);
    // The result has 50 MB.
    dqlite_client_stmt *select = prepare(client, "SELECT id, t, zeroblob(1000) FROM w ORDER BY id");
    size_t before = __sanitizer_get_current_allocated_bytes();
    for (int id = 1; id <= 50000; id++) {
        char text[16];
        snprintf(text, sizeof text, "row %d", id);
        ROW(select);
        CHECK(dqlite_client_column_int64(select, 0) == id && is_text(select, 1, text));
        if (id % 500 == 0) CHECK(__sanitizer_get_current_allocated_bytes() < before + (2 << 20));
    }
    DONE(select);
    dqlite_client_finalize(select);
}

static void rows_may_exceed_the_window(dqlite_client *client) {
    enum { SIZE = 3 << 20 };
    char *bytes = calloc(64 << 20, 1);
    for (int index = 0; index < SIZE; index++) bytes[index] = (char)(index % 251);
    dqlite_client_stmt *select = prepare(client, "SELECT ? FROM w LIMIT 3");
    OK(dqlite_client_bind_blob(select, 1, bytes, SIZE));
    for (int row = 0; row < 3; row++) {
        ROW(select);
        CHECK(
            dqlite_client_column_size(select, 0) == SIZE && !memcmp(dqlite_client_column_blob(select, 0), bytes, SIZE));
    }
    DONE(select);
    OK(dqlite_client_bind_blob(select, 1, bytes, 64 << 20));
    FAILS(dqlite_client_step(select), TOO_BIG, NOT_COMMITTED, "64 MiB");
    dqlite_client_finalize(select);
    free(bytes);
    // NULL is the value that takes the most memory for each byte of a response.
    select = prepare(client, "SELECT NULL, NULL, NULL, NULL FROM w");
    for (int row = 0; row < 50000; row++) ROW(select);
    DONE(select);
    dqlite_client_finalize(select);
}

static void errors_have_code_and_outcome(dqlite_client *client) {
    dqlite_client_stmt *stmt;
    OK(dqlite_client_exec(client, "CREATE TABLE u (a UNIQUE); INSERT INTO u VALUES (1)"));
    FAILS(dqlite_client_exec(client, "INSERT INTO u VALUES (1)"), ERROR, NOT_COMMITTED, "UNIQUE constraint failed");
    CHECK(dqlite_client_error_sqlite_code(client) == 2067 && !dqlite_client_error_is_temporary(client));
    FAILS(dqlite_client_exec(client, "INSERT INTO u VALUES (2); INSERT INTO u VALUES (1)"), ERROR, COMMITTED, "UNIQUE");
    CHECK(integer(client, "SELECT count(*) FROM u") == 2);
    FAILS(dqlite_client_exec(client, "INSERT INTO missing VALUES (1)"), ERROR, NOT_COMMITTED, "no such table: missing");
    FAILS(dqlite_client_exec(client, "BEGIN"), ERROR, NOT_COMMITTED, "left a transaction open");
    FAILS(dqlite_client_prepare(client, "SELEC 1", &stmt), ERROR, NOT_COMMITTED, "syntax error");
    CHECK(stmt == NULL);
    FAILS(dqlite_client_prepare(client, "SELECT 1; SELECT 2", &stmt), ERROR, NOT_COMMITTED, "tail");
    FAILS(dqlite_client_prepare(client, " -- nothing", &stmt), ERROR, NOT_COMMITTED, "empty statement");
    CHECK(dqlite_client_error_sqlite_code(client) == 1);

    // This error arrives after several parts of the result.
    stmt = prepare(client, "SELECT abs(iif(id < 40000, id, -9223372036854775808)), zeroblob(100) FROM w");
    int status, rows = 0;
    while ((status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW) rows++;
    FAILS(status, ERROR, NOT_COMMITTED, "integer overflow");
    CHECK(rows > 0 && rows < 40000);
    dqlite_client_finalize(stmt);
    CHECK(has_error(client, DQLITE_CLIENT_ERROR, DQLITE_CLIENT_NOT_COMMITTED, "integer overflow"));
}

static void misuse_is_an_error(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "SELECT ?, :name");
    CHECK(dqlite_client_parameter_count(stmt) == 2);
    FAILS(dqlite_client_bind_null(stmt, 0), MISUSE, NOT_COMMITTED, "no parameter 0");
    FAILS(dqlite_client_bind_text(stmt, 3, "", 0), MISUSE, NOT_COMMITTED, "no parameter 3");
    OK(dqlite_client_bind_null(stmt, 1));
    OK(dqlite_client_bind_null(stmt, 2));
    FAILS(dqlite_client_bind_blob(stmt, 2, NULL, 1), MISUSE, NOT_COMMITTED, "needs bytes");
    FAILS(dqlite_client_step(stmt), MISUSE, NOT_COMMITTED, "parameter 2 is not set");
    OK(dqlite_client_bind_null(stmt, 2));
    ROW(stmt);
    FAILS(dqlite_client_execute(stmt), MISUSE, NOT_COMMITTED, "still being read");
    dqlite_client_finalize(stmt);
    FAILS(dqlite_client_commit(client), MISUSE, NOT_COMMITTED, "no transaction");
    FAILS(dqlite_client_begin(client, 9), MISUSE, NOT_COMMITTED, "mode");
}

static void transactions_are_atomic(dqlite_client *client, dqlite_client *other) {
    OK(dqlite_client_exec(client, "CREATE TABLE t (a UNIQUE)"));
    dqlite_client_stmt *insert = prepare(client, "INSERT INTO t VALUES (1)");
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    FAILS(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE), MISUSE, NOT_COMMITTED, "is open");
    OK(dqlite_client_execute(insert));
    CHECK(integer(client, "SELECT count(*) FROM t") == 1 && integer(other, "SELECT count(*) FROM t") == 0);
    dqlite_client_rollback(client);
    CHECK(integer(client, "SELECT count(*) FROM t") == 0);

    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_execute(insert));
    FAILS(dqlite_client_execute(insert), ERROR, NOT_COMMITTED, "UNIQUE");
    OK(dqlite_client_exec(client, "SAVEPOINT s; INSERT INTO t VALUES (2); ROLLBACK TO s; CREATE TEMP TABLE s (a)"));
    CHECK(integer(client, "SELECT count(*) FROM s") == 0);
    OK(dqlite_client_commit(client));
    CHECK(integer(other, "SELECT sum(a) FROM t") == 1);

    // SQLite rolls this transaction back by itself.
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    FAILS(dqlite_client_exec(client, "INSERT OR ROLLBACK INTO t VALUES (1)"), ERROR, NOT_COMMITTED, "UNIQUE");
    FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (3)"), TRANSACTION_ENDED, NOT_COMMITTED, "has ended");
    FAILS(dqlite_client_commit(client), TRANSACTION_ENDED, NOT_COMMITTED, "has ended");
    CHECK(integer(other, "SELECT sum(a) FROM t") == 1);

    // After a COMMIT of the program, "not committed" would be wrong.
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_exec(client, "INSERT INTO t VALUES (4); /* ; */ commit"));
    CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_NO_TRANSACTION);

    OK(dqlite_client_begin(client, DQLITE_CLIENT_DEFERRED));
    CHECK(integer(client, "SELECT sum(a) FROM t") == 5);
    OK(dqlite_client_exec(other, "DELETE FROM t"));
    FAILS(dqlite_client_execute(insert), ERROR, NOT_COMMITTED, "locked");
    dqlite_client_rollback(client);
    CHECK(dqlite_client_error_sqlite_code(client) == 517 && dqlite_client_error_is_temporary(client));
    dqlite_client_finalize(insert);

    // A COMMIT that fails must release the write lock.
    OK(dqlite_client_exec(client, "CREATE TABLE child (a REFERENCES t (a) DEFERRABLE INITIALLY DEFERRED)"));
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_exec(client, "INSERT INTO child VALUES (9)"));
    FAILS(dqlite_client_commit(client), ERROR, NOT_COMMITTED, "FOREIGN KEY");
    OK(dqlite_client_exec(other, "INSERT INTO t VALUES (1)"));

    // A connection has at most 256 sessions.
    for (int count = 0; count < 300; count++) {
        CHECK(integer(client, "SELECT count(*) FROM child") == 0);
        OK(dqlite_client_begin(client, DQLITE_CLIENT_DEFERRED));
        OK(dqlite_client_commit(client));
    }
}

static void reset_ends_a_result_early(dqlite_client *client) {
    dqlite_client_stmt *endless = prepare(client, NUMBERS "SELECT i FROM n");
    dqlite_client_stmt *update = prepare(client, "UPDATE w SET t = 'new' RETURNING zeroblob(100)");
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    ROW(update);
    OK(dqlite_client_reset(update));
    for (int run = 0; run < 2; run++) {
        ROW(endless);
        CHECK(dqlite_client_column_int64(endless, 0) == 1);
        OK(dqlite_client_reset(endless));
    }
    OK(dqlite_client_commit(client));
    CHECK(integer(client, "SELECT count(*) FROM w WHERE t = 'new'") == 50000);
    OK(dqlite_client_begin(client, DQLITE_CLIENT_DEFERRED));
    ROW(endless);
    dqlite_client_rollback(client);
    CHECK(integer(client, "SELECT 5") == 5);
    dqlite_client_finalize(endless);
    dqlite_client_finalize(update);
}

struct interrupter {
    dqlite_client *client;
    atomic_bool is_done;
};

static void *keep_interrupting(void *argument) {
    struct interrupter *interrupter = argument;
    for (; !interrupter->is_done; pause_briefly()) dqlite_client_interrupt(interrupter->client);
    return NULL;
}

static void interrupts_and_deadlines_stop_statements(dqlite_client *client) {
    const char *endless_write = NUMBERS "INSERT INTO u SELECT count(*) FROM n";
    struct interrupter interrupter = {client, false};
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, keep_interrupting, &interrupter) == 0);
    FAILS(dqlite_client_exec(client, endless_write), INTERRUPTED, NOT_COMMITTED, "interrupted");
    interrupter.is_done = true;
    pthread_join(thread, NULL);

    // An interrupt between calls has no effect.
    dqlite_client_interrupt(client);
    dqlite_client_stmt *endless = prepare(client, NUMBERS "SELECT i FROM n");
    ROW(endless);
    dqlite_client_interrupt(client);
    FAILS(dqlite_client_step(endless), INTERRUPTED, NOT_COMMITTED, "interrupted");
    dqlite_client_finalize(endless);

    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 100));
    FAILS(dqlite_client_exec(client, endless_write), TIMEOUT, NOT_COMMITTED, "in time");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 120000));
    CHECK(integer(client, "SELECT count(*) FROM u") == 2);
}

static void every_member_leads_to_the_leader(dqlite_client *first, const char *addresses) {
    dqlite_client *client = first;
    dqlite_client_members *members;
    OK(dqlite_client_list_members(client, &members));
    CHECK(dqlite_client_members_count(members) == 3 && !dqlite_client_members_address(members, 3));
    for (int index = 0; index < 3; index++) {
        const char *address = dqlite_client_members_address(members, index);
        CHECK(strstr(addresses, address) && dqlite_client_members_role(members, index) == DQLITE_CLIENT_VOTER);
        CHECK(dqlite_client_members_id(members, index) != dqlite_client_members_id(members, (index + 1) % 3));
        char name[32];
        snprintf(name, sizeof name, " localhost%s,\r\n", strchr(address, ':'));
        client = open_patiently(name, "test");
        CHECK(!dqlite_client_leader_address(client));
        CHECK(integer(client, "SELECT count(*) FROM u") == 2);
        CHECK(!strcmp(
            strchr(dqlite_client_leader_address(client), ':'), strchr(dqlite_client_leader_address(first), ':')));
        dqlite_client_close(client);
    }
    dqlite_client_members_free(members);
    client = open_patiently(addresses, "../outside");
    FAILS(dqlite_client_connect(client), ERROR, NOT_COMMITTED, "name");
    dqlite_client_close(client);
}

static void statements_outlive_their_client(dqlite_client *client, dqlite_client *other) {
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_exec(client, "DELETE FROM u"));
    dqlite_client_stmt *stmt = prepare(client, NUMBERS "SELECT i FROM n");
    ROW(stmt);
    dqlite_client_close(client);
    CHECK(dqlite_client_step(stmt) == DQLITE_CLIENT_MISUSE && dqlite_client_execute(stmt) == DQLITE_CLIENT_MISUSE);
    dqlite_client_finalize(stmt);
    CHECK(integer(other, "SELECT count(*) FROM u") == 2);
}

void test_statements(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "test"), *other = open_patiently(addresses, "test");
    RUN(every_type_survives, client);
    RUN(long_result_needs_little_memory, client);
    RUN(rows_may_exceed_the_window, client);
    RUN(errors_have_code_and_outcome, client);
    RUN(misuse_is_an_error, client);
    RUN(transactions_are_atomic, client, other);
    RUN(reset_ends_a_result_early, client);
    RUN(interrupts_and_deadlines_stop_statements, client);
    RUN(every_member_leads_to_the_leader, client, addresses);
    RUN(statements_outlive_their_client, client, other);
    dqlite_client_close(other);
}
