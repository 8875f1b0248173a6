// Errors and lost connections with DQLITE_CLIENT_SESSION. scripts.c compares its results with SQLite.
#include "lossy.h"

#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

// Checks that nothing runs until the session is replaced, and that the table then has this many rows. Empties it.
static void check_loss(dqlite_client *client, int rows) {
    for (int count = 0; count < 2; count++) {
        FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (9)"), SESSION_LOST, NOT_COMMITTED, "reset_session");
        CHECK(!dqlite_client_error_is_temporary(client));
        dqlite_client_rollback(client);
    }
    FAILS(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE), SESSION_LOST, NOT_COMMITTED, "reset_session");
    FAILS(dqlite_client_connect(client), SESSION_LOST, NOT_COMMITTED, "reset_session");
    OK(dqlite_client_reset_session(client));
    OK(dqlite_client_exec(client, "DELETE FROM t"));
    CHECK(dqlite_client_changes(client) == rows);
}

static void lost_commit_has_an_outcome(dqlite_client *client) {
    const char *commits[] = {"COMMIT --~", "RELEASE s --~"};
    for (int index = 0; index < 8; index++) {
        bool is_stepped = index & 2, arrives = index & 4;
        dqlite_client_stmt *commit = prepare(client, commits[index & 1]);
        OK(dqlite_client_exec(client, "SAVEPOINT s; INSERT INTO t VALUES (1)"));
        loss = arrives ? RESPONSE : REQUEST;
        int status = is_stepped ? dqlite_client_step(commit) : dqlite_client_execute(commit);
        if (arrives) {
            CHECK_CLIENT(status == (is_stepped ? DQLITE_CLIENT_DONE : DQLITE_CLIENT_OK));
            STATE(NO_TRANSACTION);
        } else {
            FAILS(status, SESSION_LOST, NOT_COMMITTED, "connection");
            STATE(TRANSACTION_LOST);
        }
        dqlite_client_finalize(commit);
        check_loss(client, arrives);
    }
}

static void finished_statement_outlasts_its_interrupt(dqlite_client *client) {
    const char *calls[] = {
        "BEGIN IMMEDIATE --~",
        "CREATE TABLE late (x) --~",
        "COMMIT --~",
        "SAVEPOINT s --~",
        "PRAGMA user_version = 3 --~",
        "RELEASE s --~",
        "INSERT INTO late VALUES (1) RETURNING x --~"};
    impatient = client;
    is_only_late = true;
    for (int index = 0; index < 7; index++) {
        dqlite_client_stmt *stmt = prepare(client, calls[index]);
        // This receives all earlier responses.
        OK(dqlite_client_exec(client, "SELECT 1"));
        loss = RESPONSE;
        if (index == 6) ROW(stmt);
        DONE(stmt);
        dqlite_client_finalize(stmt);
    }
    impatient = NULL;
    is_only_late = false;
    STATE(NO_TRANSACTION);
    CHECK(integer(client, "SELECT count(*) FROM late") == 1 && integer(client, "PRAGMA user_version") == 3);
}

static void timeout_leaves_no_new_transaction(dqlite_client *client) {
    OK(dqlite_client_connect(client));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 200));
    FAILS(dqlite_client_exec(client, "BEGIN; " NUMBERS "SELECT max(i) FROM n"), TIMEOUT, NOT_COMMITTED, "in time");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 120000));
    STATE(NO_TRANSACTION);
    FAILS(dqlite_client_exec(client, "COMMIT"), ERROR, NOT_COMMITTED, "no transaction is active");
}

static void lost_commit_stays_in_doubt(dqlite_client *client) {
    OK(dqlite_client_exec(client, "BEGIN; INSERT INTO t VALUES (1)"));
    impatient = client;
    loss = RESPONSE;
    FAILS(dqlite_client_exec(client, "COMMIT --~"), SESSION_LOST, OUTCOME_UNKNOWN, "reset_session");
    impatient = NULL;
    dqlite_client_stmt *stmt;
    FAILS(dqlite_client_commit(client), SESSION_LOST, OUTCOME_UNKNOWN, "reset_session");
    FAILS(dqlite_client_prepare(client, "ROLLBACK", &stmt), SESSION_LOST, OUTCOME_UNKNOWN, "reset_session");
    FAILS(dqlite_client_connect(client), SESSION_LOST, OUTCOME_UNKNOWN, "reset_session");
    FAILS(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE), MISUSE, OUTCOME_UNKNOWN, "is open");
    dqlite_client_rollback(client);
    CHECK(dqlite_client_error_outcome(client) == DQLITE_CLIENT_OUTCOME_UNKNOWN);
    check_loss(client, 1);
}

static void rows_continue_after_a_rollback(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "VALUES (1), (2), (3), (4), (5)");
    for (int is_sql = 0; is_sql < 2; is_sql++) {
        OK(dqlite_client_exec(client, "BEGIN"));
        for (int row = 1; row <= 5; row++) {
            ROW(stmt);
            CHECK(dqlite_client_column_int64(stmt, 0) == row);
            if (row != 2) continue;
            OK(dqlite_client_exec(client, "INSERT INTO t VALUES (1)"));
            if (is_sql) OK(dqlite_client_exec(client, "ROLLBACK"));
            dqlite_client_rollback(client);
        }
        DONE(stmt);
        CHECK(integer(client, "SELECT count(*) FROM t") == 0);
    }
    dqlite_client_finalize(stmt);
}

static void undone_rows_are_not_returned(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "SELECT x FROM t");
    for (int is_sql = 0; is_sql < 2; is_sql++) {
        OK(dqlite_client_exec(client, "BEGIN; INSERT INTO t VALUES (1), (2)"));
        ROW(stmt);
        if (is_sql) OK(dqlite_client_exec(client, "ROLLBACK"));
        dqlite_client_rollback(client);
        FAILS(dqlite_client_step(stmt), TRANSACTION_ENDED, NOT_COMMITTED, "undone");
        DONE(stmt);
    }
    dqlite_client_finalize(stmt);
}

static void rollback_does_not_wait_for_a_query(dqlite_client *client) {
    // The first row fills a part, and the query never finds a fifth.
    dqlite_client_stmt *stmt = prepare(client, NUMBERS "SELECT zeroblob(100000) FROM n WHERE i < 5");
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE kept (x)"));
    OK(dqlite_client_exec(client, "BEGIN IMMEDIATE"));
    ROW(stmt);
    time_t start = time(NULL);
    dqlite_client_rollback(client);
    // This is half of the call's timeout.
    CHECK(time(NULL) - start < 60);
    FAILS(dqlite_client_step(stmt), TRANSACTION_ENDED, NOT_COMMITTED, "still running");
    OK(dqlite_client_exec(client, "DROP TABLE kept"));
    dqlite_client_finalize(stmt);
}

static void rollback_without_a_lock_keeps_all_rows(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, NUMBERS "SELECT zeroblob(1000) FROM n LIMIT 2000");
    OK(dqlite_client_exec(client, "BEGIN"));
    ROW(stmt);
    dqlite_client_rollback(client);
    for (int row = 2; row <= 2000; row++) ROW(stmt);
    DONE(stmt);
    dqlite_client_finalize(stmt);
    // Rows that do not fit into memory cost only their query.
    stmt = prepare(client, NUMBERS "SELECT zeroblob(1000000) FROM n");
    OK(dqlite_client_exec(client, "BEGIN"));
    ROW(stmt);
    dqlite_client_rollback(client);
    CHECK(integer(client, "SELECT 1") == 1);
    dqlite_client_finalize(stmt);
}

static void repeated_statement_starts_again(dqlite_client *client) {
    enum { WRITE, BIND, EXECUTE, RESET };
    for (int way = WRITE; way <= RESET; way++) {
        dqlite_client_stmt *stmt = prepare(client, way == WRITE ? "INSERT INTO t VALUES (?) RETURNING x" : "SELECT ?");
        OK(dqlite_client_bind_int64(stmt, 1, 1));
        OK(dqlite_client_exec(client, "BEGIN"));
        ROW(stmt);
        dqlite_client_rollback(client);
        if (way == BIND) OK(dqlite_client_bind_int64(stmt, 1, 2));
        if (way == EXECUTE) OK(dqlite_client_execute(stmt));
        if (way == RESET) OK(dqlite_client_reset_session(client));
        ROW(stmt);
        dqlite_client_finalize(stmt);
        dqlite_client_rollback(client);
    }
    CHECK(integer(client, "DELETE FROM t RETURNING x") == 1);
}

static void next_transaction_gets_no_wrong_row(dqlite_client *client, const char *addresses) {
    dqlite_client_stmt *stmt = prepare(client, "VALUES (1), (2)");
    dqlite_client *other = open_patiently(addresses, "sessions");
    for (int is_repeated = 0; is_repeated < 2; is_repeated++) {
        OK(dqlite_client_exec(client, "BEGIN"));
        OK(dqlite_client_exec(client, "SELECT * FROM t"));
        ROW(stmt);
        if (is_repeated) {
            CHECK(dqlite_client_exec(other, "INSERT INTO t VALUES (2)") == DQLITE_CLIENT_OK);
            CHECK(dqlite_client_exec(client, "INSERT INTO t VALUES (1)") && dqlite_client_error_is_temporary(client));
            CHECK(dqlite_client_exec(other, "DELETE FROM t") == DQLITE_CLIENT_OK);
        }
        dqlite_client_rollback(client);
        OK(dqlite_client_exec(client, "BEGIN"));
        ROW(stmt);
        CHECK(dqlite_client_column_int64(stmt, 0) == (is_repeated ? 1 : 2));
        OK(dqlite_client_reset(stmt));
        dqlite_client_rollback(client);
    }
    dqlite_client_close(other);
    dqlite_client_finalize(stmt);
}

static void only_an_unused_session_is_replaced(dqlite_client *client) {
    const char *calls[] = {"SELECT 1 --~", "INSERT INTO t VALUES (1) --~", "BEGIN; INSERT INTO t VALUES (1) --~"};
    for (int index = 0; index < 3; index++) {
        OK(dqlite_client_reset_session(client));
        loss = REQUEST;
        OK(dqlite_client_exec(client, "PRAGMA foreign_keys = OFF --~"));
        loss = index == 1 ? REQUEST : RESPONSE;
        FAILS(dqlite_client_exec(client, calls[index]), SESSION_LOST, NOT_COMMITTED, "connection");
        check_loss(client, 0);
    }
}

static void errors_keep_the_session(dqlite_client *client) {
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE mark AS SELECT 7; BEGIN"));
    FAILS(dqlite_client_exec(client, "INSERT OR FAIL INTO t VALUES (1), (1)"), ERROR, OUTCOME_UNKNOWN, "UNIQUE");
    STATE(TRANSACTION_OPEN);
    FAILS(dqlite_client_exec(client, "INSERT OR ROLLBACK INTO t VALUES (1)"), ERROR, NOT_COMMITTED, "UNIQUE");
    STATE(TRANSACTION_LOST);
    FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (2)"), TRANSACTION_ENDED, NOT_COMMITTED, "_rollback()");
    dqlite_client_rollback(client);

    OK(dqlite_client_exec(client, "BEGIN; INSERT INTO t VALUES (2)"));
    FAILS(dqlite_client_exec(client, "COMMIT; selec"), ERROR, COMMITTED, "syntax");
    FAILS(dqlite_client_commit(client), TRANSACTION_ENDED, OUTCOME_UNKNOWN, "has ended");
    dqlite_client_rollback(client);

    OK(dqlite_client_exec(client, "BEGIN; INSERT INTO t VALUES (3); INSERT INTO child VALUES (4)"));
    FAILS(dqlite_client_commit(client), ERROR, NOT_COMMITTED, "FOREIGN KEY");
    STATE(TRANSACTION_OPEN);
    OK(dqlite_client_exec(client, "INSERT INTO t VALUES (4)"));
    OK(dqlite_client_commit(client));
    CHECK(integer(client, "SELECT sum(x) FROM t") == 2 + 3 + 4 && integer(client, "SELECT * FROM mark") == 7);
    OK(dqlite_client_exec(client, "DELETE FROM child; DELETE FROM t"));
    OK(dqlite_client_reset_session(client));
    FAILS(dqlite_client_exec(client, "SELECT * FROM mark"), ERROR, NOT_COMMITTED, "no such table");
}

static void busy_timeout_limits_the_wait(dqlite_client *client, const char *addresses) {
    dqlite_client *holder = open_patiently(addresses, "sessions");
    CHECK(dqlite_client_begin(holder, DQLITE_CLIENT_IMMEDIATE) == DQLITE_CLIENT_OK);
    OK(dqlite_client_exec(client, "PRAGMA busy_timeout = 0"));
    FAILS(dqlite_client_exec(client, "BEGIN IMMEDIATE"), ERROR, NOT_COMMITTED, "locked");
    CHECK(!strstr(dqlite_client_error_message(client), "CALL_TIMEOUT"));
    // The error is temporary, so the same call has to succeed later.
    const char *script = "BEGIN; INSERT INTO t VALUES (1); DELETE FROM t; COMMIT";
    FAILS(dqlite_client_exec(client, script), ERROR, NOT_COMMITTED, "locked");
    STATE(NO_TRANSACTION);
    dqlite_client_close(holder);
    OK(dqlite_client_exec(client, "PRAGMA busy_timeout = 60000"));
    OK(dqlite_client_exec(client, script));
    OK(dqlite_client_reset_session(client));
}

static void rows_outlast_later_transactions(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(
        client, "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000) "
                "INSERT INTO t SELECT i FROM n RETURNING zeroblob(1000)");
    OK(dqlite_client_exec(client, "BEGIN"));
    ROW(stmt);
    OK(dqlite_client_exec(client, "COMMIT"));
    OK(dqlite_client_exec(client, "BEGIN"));
    dqlite_client_rollback(client);
    for (int count = 1; count < 1000; count++) ROW(stmt);
    DONE(stmt);
    dqlite_client_finalize(stmt);
    CHECK(integer(client, "SELECT count(*) FROM t") == 1000);
}

static void session_stays_with_the_parent(dqlite_client *client) {
    OK(dqlite_client_exec(client, "PRAGMA foreign_keys = OFF"));
    pid_t child = fork();
    if (child == 0) _Exit(dqlite_client_exec(client, "SELECT 1"));
    int status;
    CHECK(waitpid(child, &status, 0) == child && WEXITSTATUS(status) == DQLITE_CLIENT_SESSION_LOST);
    CHECK(integer(client, "PRAGMA foreign_keys") == 0);
}

static void nothing_bypasses_the_session(dqlite_client *client) {
    FAILS(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY), MISUSE, NOT_COMMITTED, "cannot use the session");
    FAILS(dqlite_client_read_locally(client, 0), MISUSE, NOT_COMMITTED, "cannot use the session");
    OK(dqlite_client_exec(client, "BEGIN"));
    FAILS(dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, 0), MISUSE, NOT_COMMITTED, "transaction is open");
    dqlite_client_rollback(client);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, 0));
    FAILS(dqlite_client_exec(client, "BEGIN"), ERROR, NOT_COMMITTED, "DQLITE_CLIENT_SESSION");
    FAILS(dqlite_client_exec(client, "PRAGMA foreign_keys = OFF"), MISUSE, NOT_COMMITTED, "DQLITE_CLIENT_SESSION");
}

void test_sessions(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "sessions");
    make_lossy(client);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, 1));
    OK(dqlite_client_exec(
        client, "CREATE TABLE t (x PRIMARY KEY); CREATE TABLE child (x REFERENCES t DEFERRABLE INITIALLY DEFERRED)"));
    RUN(lost_commit_has_an_outcome, client);
    RUN(finished_statement_outlasts_its_interrupt, client);
    RUN(timeout_leaves_no_new_transaction, client);
    RUN(lost_commit_stays_in_doubt, client);
    RUN(rows_continue_after_a_rollback, client);
    RUN(undone_rows_are_not_returned, client);
    RUN(rollback_does_not_wait_for_a_query, client);
    RUN(rollback_without_a_lock_keeps_all_rows, client);
    RUN(repeated_statement_starts_again, client);
    RUN(next_transaction_gets_no_wrong_row, client, addresses);
    RUN(session_stays_with_the_parent, client);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_HEARTBEATS, 1));
    RUN(only_an_unused_session_is_replaced, client);
    RUN(errors_keep_the_session, client);
    RUN(busy_timeout_limits_the_wait, client, addresses);
    RUN(rows_outlast_later_transactions, client);
    RUN(nothing_bypasses_the_session, client);
    dqlite_client_close(client);
}
