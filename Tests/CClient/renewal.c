// Sessions that renew themselves.
#include "lossy.h"

#include <sqlite3.h>
#include <sys/wait.h>
#include <unistd.h>

static const char setup[] = "PRAGMA recursive_triggers = ON; CREATE TEMP TABLE mark (x); INSERT INTO mark VALUES (7)";

static void check_setup(dqlite_client *client) {
    CHECK(integer(client, "PRAGMA recursive_triggers") == 1 && integer(client, "SELECT sum(x) FROM mark") == 7);
}

static void every_call_outlasts_a_loss(dqlite_client *client) {
    for (enum loss kind = REQUEST; kind <= RESPONSE; kind++) {
        loss = kind;
        check_setup(client);
        OK(dqlite_client_exec(client, "INSERT INTO t VALUES (1) --~"));
        loss = kind;
        OK(dqlite_client_exec(client, "SELECT * FROM t --~"));
        dqlite_client_stmt *stmt = prepare(client, "INSERT INTO t VALUES (2) RETURNING x --~");
        loss = kind;
        ROW(stmt);
        DONE(stmt);
        dqlite_client_finalize(stmt);
        loss = kind;
        OK(dqlite_client_exec(client, "BEGIN; INSERT INTO t VALUES (4); COMMIT --~"));
        check_setup(client);
        CHECK(integer(client, "SELECT sum(x) FROM t") == 7);
        OK(dqlite_client_exec(client, "DELETE FROM t"));
    }
}

static void lost_transaction_is_temporary(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "VALUES (1), (2)");
    for (int attempt = 0; attempt < 3; attempt++) {
        OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
        ROW(stmt);
        CHECK(dqlite_client_column_int64(stmt, 0) == 1);
        if (attempt == 0) cut_connection();
        int status = dqlite_client_exec(client, "INSERT INTO t VALUES (1)");
        if (attempt == 1) cut_connection();
        if (!status) status = dqlite_client_commit(client);
        if (attempt == 2) OK(status);
        if (attempt == 2) break;
        CHECK_CLIENT(status && dqlite_client_error_is_temporary(client));
        FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (2)"), TRANSACTION_ENDED, NOT_COMMITTED, "roll");
        dqlite_client_rollback(client);
    }
    dqlite_client_finalize(stmt);
    CHECK(integer(client, "SELECT sum(x) FROM t") == 1);
    OK(dqlite_client_exec(client, "DELETE FROM t"));
}

static void other_state_ends_the_session(dqlite_client *client) {
    const char *calls[] = {
        "CREATE TEMP TABLE other (x)", "INSERT INTO mark VALUES (1)", "DROP TABLE mark",
        "UPDATE mark SET x = 1 RETURNING x"};
    for (size_t index = 0; index < 3 * sizeof calls / sizeof *calls; index++) {
        const char *sql = calls[index / 3];
        dqlite_client_stmt *stmt = index % 3 ? prepare(client, sql) : NULL;
        dqlite_client_batch *batch;
        OK(dqlite_client_batch_new(client, &batch));
        if (!stmt) {
            OK(dqlite_client_exec(client, sql));
        } else if (index % 3 == 2) {
            OK(dqlite_client_batch_add(batch, stmt, DQLITE_CLIENT_ANY_CHANGES));
            OK(dqlite_client_batch_run(batch));
        } else {
            int status = dqlite_client_step(stmt);
            CHECK_CLIENT(status == DQLITE_CLIENT_ROW || status == DQLITE_CLIENT_DONE);
        }
        dqlite_client_batch_free(batch);
        dqlite_client_finalize(stmt);
        cut_connection();
        FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (1)"), SESSION_LOST, NOT_COMMITTED, "reset_session");
        OK(dqlite_client_reset_session(client));
        check_setup(client);
    }
}

// The text of these calls does not show their effect, or they fail after it.
static void hidden_state_ends_the_session(dqlite_client *client) {
    const char *calls[] = {
        "PRAGMA temp.secure_delete = ON",
        "BEGIN; INSERT INTO mark VALUES (1); COMMIT; BEGIN; DELETE FROM mark WHERE x = 1; ROLLBACK",
        "INSERT INTO watched VALUES (1)",
        "INSERT OR FAIL INTO mark VALUES (1), (NULL)",
        "CREATE TABLE temp.other AS SELECT 1",
        "ALTER TABLE mark RENAME TO other",
        "PRAGMA temp.user_version = 1",
        "SELECT * FROM pragma_data_version",
    };
    OK(dqlite_client_set_session_setup(
        client, "PRAGMA recursive_triggers = ON; CREATE TABLE IF NOT EXISTS watched (x);"
                "CREATE TEMP TABLE mark (x NOT NULL); INSERT INTO mark VALUES (7);"
                "CREATE TEMP TRIGGER watch AFTER INSERT ON watched BEGIN INSERT INTO mark VALUES (1); END"));
    for (size_t index = 0; index < sizeof calls / sizeof *calls; index++) {
        check_setup(client);
        dqlite_client_exec(client, calls[index]);
        cut_connection();
        check(dqlite_client_exec(client, "SELECT 1") == DQLITE_CLIENT_SESSION_LOST, calls[index], client, __FILE__, 0);
        OK(dqlite_client_reset_session(client));
    }
    OK(dqlite_client_set_session_setup(client, setup));
}

static void ordinary_statements_leave_no_state(dqlite_client *client) {
    OK(dqlite_client_exec(
        client, "PRAGMA table_info(t); PRAGMA journal_mode = WAL; PRAGMA user_version = 2; SELECT * FROM mark;"
                "BEGIN; PRAGMA defer_foreign_keys = ON; CREATE TABLE a (x); ALTER TABLE a RENAME TO b; COMMIT"));
    cut_connection();
    check_setup(client);
}

static void counts_continue_as_in_sqlite(dqlite_client *client) {
    const char *calls[] = {
        "INSERT INTO t (rowid, x) VALUES (41, 1), (42, 2)",
        "UPDATE t SET x = 3 WHERE x = 1 RETURNING x",
        "SELECT 1",
        "INSERT INTO t SELECT last_insert_rowid()",
        "DELETE FROM t WHERE 0",
        "DELETE FROM t"};
    const char *query = "SELECT last_insert_rowid() * 10000 + changes() * 100 + total_changes()";
    sqlite3 *plain;
    CHECK(sqlite3_open(":memory:", &plain) == SQLITE_OK);
    CHECK(sqlite3_exec(plain, "CREATE TABLE t (x)", NULL, NULL, NULL) == SQLITE_OK);
    CHECK(sqlite3_exec(plain, setup, NULL, NULL, NULL) == SQLITE_OK);
    OK(dqlite_client_reset_session(client));
    for (size_t index = 0; index < sizeof calls / sizeof *calls; index++) {
        dqlite_client_stmt *stmt = prepare(client, calls[index]);
        while (dqlite_client_step(stmt) == DQLITE_CLIENT_ROW) continue;
        dqlite_client_finalize(stmt);
        sqlite3_stmt *expected;
        CHECK(sqlite3_exec(plain, calls[index], NULL, NULL, NULL) == SQLITE_OK);
        CHECK(sqlite3_prepare_v2(plain, query, -1, &expected, NULL) == 0 && sqlite3_step(expected) == SQLITE_ROW);
        for (int count = 0; count < 2; count++) {
            cut_connection();
            CHECK(integer(client, query) == sqlite3_column_int64(expected, 0));
        }
        sqlite3_finalize(expected);
    }
    sqlite3_close(plain);
}

static void rows_continue_in_the_next_transaction(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "VALUES (1), (2), (3), (4), (5)");
    OK(dqlite_client_exec(client, "BEGIN"));
    for (int row = 1; row <= 5; row++) {
        ROW(stmt);
        CHECK(dqlite_client_column_int64(stmt, 0) == row);
        if (row != 3) continue;
        dqlite_client_rollback(client);
        OK(dqlite_client_exec(client, "BEGIN"));
    }
    DONE(stmt);
    dqlite_client_rollback(client);
    dqlite_client_finalize(stmt);
}

static void rows_start_again_after_a_lost_transaction(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "VALUES (1), (2)");
    for (int attempt = 0; attempt < 2; attempt++) {
        OK(dqlite_client_exec(client, "BEGIN"));
        ROW(stmt);
        CHECK(dqlite_client_column_int64(stmt, 0) == 1);
        CHECK(dqlite_client_exec(client, "INSERT OR ROLLBACK INTO t (rowid) VALUES (1), (1)") == DQLITE_CLIENT_ERROR);
        dqlite_client_rollback(client);
    }
    dqlite_client_finalize(stmt);
}

static void later_settings_outlast_a_loss(dqlite_client *client) {
    dqlite_client_finalize(prepare(client, "PRAGMA foreign_keys = OFF /* open"));
    for (int value = 0; value < 4; value++) {
        OK(dqlite_client_exec(client, value % 2 ? "PRAGMA query_only = ON -- ;" : "; PRAGMA main.query_only('off');"));
        cut_connection();
        CHECK(integer(client, "PRAGMA query_only") == value % 2 && integer(client, "PRAGMA foreign_keys") == 0);
        check_setup(client);
    }
    OK(dqlite_client_reset_session(client));
    cut_connection();
    CHECK(integer(client, "PRAGMA query_only") == 0 && integer(client, "PRAGMA foreign_keys") == 1);
}

static void settings_of_a_script_outlast_a_loss(dqlite_client *client) {
    const char *script = "PRAGMA user_version = 5; PRAGMA cache_size = 77; INSERT INTO t VALUES (1);"
                         "BEGIN; PRAGMA foreign_keys = OFF; COMMIT; PRAGMA legacy_alter_table = ON; mistake";
    FAILS(dqlite_client_exec(client, script), ERROR, COMMITTED, "syntax error");
    OK(dqlite_client_exec(client, "PRAGMA user_version = 6; PRAGMA defer_foreign_keys = ON"));
    cut_connection();
    CHECK(integer(client, "PRAGMA defer_foreign_keys") == 0 && integer(client, "PRAGMA user_version") == 6);
    CHECK(integer(client, "PRAGMA cache_size") == 77 && integer(client, "PRAGMA legacy_alter_table") == 1);
    CHECK(integer(client, "PRAGMA foreign_keys") == 1 && integer(client, "SELECT count(*) FROM t") == 1);
    FAILS(dqlite_client_exec(client, "PRAGMA cache_size = 78; mistake"), ERROR, NOT_COMMITTED, "syntax error");
    OK(dqlite_client_exec(client, "DELETE FROM t"));
    OK(dqlite_client_reset_session(client));
}

// The text of these calls does not show their effect, or they fail after it.
static void hidden_settings_outlast_a_loss(dqlite_client *client) {
    const char *calls[] = {
        "EXPLAIN PRAGMA recursive_triggers = OFF", "PRAGMA recursive_triggers = OFF mistake",
        "BEGIN; PRAGMA recursive_triggers = OFF; ROLLBACK", "BEGIN; PRAGMA recursive_triggers = OFF"};
    for (size_t index = 0; index < sizeof calls / sizeof *calls; index++) {
        dqlite_client_exec(client, calls[index]);
        cut_connection();
        dqlite_client_rollback(client);
        CHECK(integer(client, "PRAGMA recursive_triggers") == 0 && integer(client, "SELECT sum(x) FROM mark") == 7);
        OK(dqlite_client_reset_session(client));
    }
}

static void undone_changes_leave_no_state(dqlite_client *client) {
    const char *calls[] = {
        "BEGIN IMMEDIATE; CREATE TEMP TABLE w (a); DELETE FROM mark; ROLLBACK", "BEGIN; DROP TABLE mark",
        "BEGIN; PRAGMA legacy_alter_table = ON; INSERT INTO t VALUES (1); PRAGMA legacy_alter_table = OFF; COMMIT"};
    for (size_t index = 0; index < sizeof calls / sizeof *calls; index++) {
        OK(dqlite_client_exec(client, calls[index]));
        cut_connection();
        dqlite_client_rollback(client);
        check_setup(client);
        CHECK(integer(client, "PRAGMA legacy_alter_table") == 0);
    }
    OK(dqlite_client_set_session_setup(client, ""));
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE w (a)"));
    OK(dqlite_client_exec(client, "DROP TABLE w"));
    cut_connection();
    OK(dqlite_client_exec(client, "DELETE FROM t"));
    OK(dqlite_client_set_session_setup(client, setup));
}

static void repetition_begins_with_the_earlier_settings(dqlite_client *client) {
    for (enum loss kind = REQUEST; kind <= RESPONSE; kind++) {
        OK(dqlite_client_exec(client, "PRAGMA case_sensitive_like = ON"));
        loss = kind;
        OK(dqlite_client_exec(
            client, "BEGIN; INSERT INTO t VALUES ('a' LIKE 'A'); PRAGMA case_sensitive_like = OFF; COMMIT --~"));
        cut_connection();
        CHECK(integer(client, "SELECT 'a' LIKE 'A'") == 1 && integer(client, "DELETE FROM t RETURNING x") == 0);
    }
}

static void missed_cleanup_ends_the_session(dqlite_client *client) {
    const char *calls[][2] = {
        {"PRAGMA ignore_check_constraints = ON", "PRAGMA ignore_check_constraints = OFF"},
        {"PRAGMA recursive_triggers = OFF", "SELECT 1; PRAGMA main.recursive_triggers(true)"}};
    for (int index = 0; index < 4; index++) {
        bool is_cleanup = index & 2;
        OK(dqlite_client_exec(client, calls[index & 1][0]));
        OK(dqlite_client_exec(client, "BEGIN"));
        cut_connection();
        CHECK(dqlite_client_exec(client, calls[index & 1][is_cleanup]) != DQLITE_CLIENT_OK);
        dqlite_client_rollback(client);
        CHECK(dqlite_client_exec(client, "SELECT 1") == (is_cleanup ? DQLITE_CLIENT_SESSION_LOST : DQLITE_CLIENT_OK));
        OK(dqlite_client_reset_session(client));
    }
}

static void child_gets_its_own_session(dqlite_client *client) {
    pid_t child = fork();
    if (child == 0) {
        check_setup(client);
        _Exit(dqlite_client_exec(client, "DROP TABLE mark"));
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child && status == 0);
    check_setup(client);
}

static void nothing_runs_without_the_setup(dqlite_client *client) {
    OK(dqlite_client_set_session_setup(client, "CREATE TEMP TABLE half (x); SELECT * FROM later"));
    FAILS(dqlite_client_connect(client), ERROR, NOT_COMMITTED, "no such table: later; this happened in the setup");
    FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (1)"), ERROR, NOT_COMMITTED, "no such table: later");
    OK(dqlite_client_set_session_setup(client, "BEGIN IMMEDIATE"));
    FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (1)"), MISUSE, NOT_COMMITTED, "left a transaction open");
    STATE(NO_TRANSACTION);
    OK(dqlite_client_set_session_setup(client, "-- Nothing"));
    CHECK(integer(client, "SELECT count(*) FROM t") == 0);
    OK(dqlite_client_set_session_setup(client, "CREATE TEMP TABLE once (x) --~"));
    loss = RESPONSE;
    OK(dqlite_client_exec(client, "DROP TABLE once"));
}

void test_renewal(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "renewal");
    make_lossy(client);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_INITIAL_BACKOFF_MS, 1));
    OK(dqlite_client_set_session_setup(client, setup));
    OK(dqlite_client_exec(client, "CREATE TABLE t (x)"));
    RUN(every_call_outlasts_a_loss, client);
    RUN(lost_transaction_is_temporary, client);
    RUN(other_state_ends_the_session, client);
    RUN(hidden_state_ends_the_session, client);
    RUN(ordinary_statements_leave_no_state, client);
    RUN(counts_continue_as_in_sqlite, client);
    RUN(rows_continue_in_the_next_transaction, client);
    RUN(rows_start_again_after_a_lost_transaction, client);
    RUN(later_settings_outlast_a_loss, client);
    RUN(settings_of_a_script_outlast_a_loss, client);
    RUN(hidden_settings_outlast_a_loss, client);
    RUN(undone_changes_leave_no_state, client);
    RUN(repetition_begins_with_the_earlier_settings, client);
    RUN(missed_cleanup_ends_the_session, client);
    RUN(child_gets_its_own_session, client);
    RUN(nothing_runs_without_the_setup, client);
    dqlite_client_close(client);
}
