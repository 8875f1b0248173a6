// The repeatable forms of write and read, with and without a session. once.c has the others.
#include "lossy.h"

#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

enum { OWN_ERROR = -7 };

static dqlite_client *other;
// The number of times that a callback has begun.
static int runs;

static void as_other(const char *sql) {
    dqlite_client *client = other;
    OK(dqlite_client_exec(client, sql));
}

// Returns the sum of the table `t`, and empties it.
static int64_t take_sum(void) {
    int64_t sum = integer(other, "SELECT coalesce(sum(x), 0) FROM t");
    as_other("DELETE FROM t");
    runs = 0;
    return sum;
}

// The statements of a booking, which leaves the first two on their first row.
struct booking {
    dqlite_client_stmt *seat, *bill, *take;
    // The step before which the first run loses its connection. The last one loses the response to its commit.
    int loss;
};

static void lose_before(int step, const struct booking *booking) {
    if (runs > 1 || step != booking->loss) return;
    cut_connection();
    as_other("UPDATE seat SET guest = 'other' WHERE id < 3");
}

static int book(dqlite_client *client, void *context) {
    (void)client;
    struct booking *booking = context;
    runs++;
    lose_before(0, booking);
    int status = dqlite_client_step(booking->seat);
    if (status != DQLITE_CLIENT_ROW) return status;
    lose_before(1, booking);
    if ((status = dqlite_client_step(booking->bill)) != DQLITE_CLIENT_ROW) return status;
    lose_before(2, booking);
    dqlite_client_bind_int64(booking->take, 1, dqlite_client_column_int64(booking->seat, 0));
    status = dqlite_client_execute(booking->take);
    if (!status) lose_before(3, booking);
    if (booking->loss == 4) loss = RESPONSE;
    return status;
}

static int book_by_hand(dqlite_client *client, struct booking *booking) {
    int status;
    do {
        status = dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE);
        if (!status) status = book(client, booking);
        if (!status) status = dqlite_client_commit(client);
        if (status) dqlite_client_rollback(client);
    } while (status && dqlite_client_error_is_temporary(client));
    return status;
}

static void each_run_gets_its_own_rows(dqlite_client *client) {
    marker = "COMMIT";
    for (int index = 0; index < 10; index++) {
        as_other("REPLACE INTO seat (id) VALUES (1), (2), (3)");
        struct booking booking = {
            prepare(client, "SELECT id FROM seat WHERE guest IS NULL ORDER BY id"),
            prepare(client, "INSERT INTO t VALUES (500) RETURNING x"),
            prepare(client, "UPDATE seat SET guest = 'new' WHERE id = ?"), index / 2};
        OK(index % 2 ? book_by_hand(client, &booking) : dqlite_client_write_repeatable(client, book, &booking));
        bool is_repeated = booking.loss < 4;
        CHECK(loss == NOTHING && runs == 1 + is_repeated && take_sum() == 500);
        CHECK(integer(client, "SELECT id FROM seat WHERE guest = 'new'") == (is_repeated ? 3 : 1));
        dqlite_client_finalize(booking.seat);
        dqlite_client_finalize(booking.bill);
        dqlite_client_finalize(booking.take);
    }
    marker = NULL;
}

// Runs each of its texts, ignores their errors, and returns a value. Instead of SQL, "cut" breaks the connection in
// the first run, and "stop" interrupts.
struct script {
    int value;
    const char *calls[6];
    // The result of the last call.
    int status;
};

static int perform(dqlite_client *client, void *context) {
    struct script *script = context;
    runs++;
    for (const char **call = script->calls; *call; call++) {
        if (strcmp(*call, "cut") == 0) {
            if (runs == 1) cut_connection();
        } else if (strcmp(*call, "stop") == 0) {
            dqlite_client_interrupt(client);
        } else {
            script->status = dqlite_client_exec(client, *call);
        }
    }
    return script->value;
}

#define ONE "INSERT INTO t VALUES (1)"
#define TWO "INSERT INTO t VALUES (2)"
#define WRITE(value, ...)                                                                                              \
    (script = (struct script){value, {__VA_ARGS__}, 0}, dqlite_client_write_repeatable(client, perform, &script))

static void own_error_rolls_back(dqlite_client *client) {
    struct script script;
    CHECK(WRITE(OWN_ERROR, ONE) == OWN_ERROR && has_error(client, OWN_ERROR, DQLITE_CLIENT_NOT_COMMITTED, "-7"));
    CHECK(runs == 1 && take_sum() == 0);
    // The number of a temporary error is no reason to run again.
    CHECK(WRITE(DQLITE_CLIENT_LEADER_CHANGED, ONE) == DQLITE_CLIENT_LEADER_CHANGED && runs == 1 && take_sum() == 0);
    FAILS(WRITE(DQLITE_CLIENT_ERROR, "INSERT OR FAIL INTO t VALUES (1), (1)"), ERROR, NOT_COMMITTED, "UNIQUE");
    CHECK(runs == 1 && take_sum() == 0);
    // The leader has not confirmed the first run.
    CHECK(WRITE(OWN_ERROR, ONE, "cut") == OWN_ERROR && runs == 2 && take_sum() == 0);
    STATE(NO_TRANSACTION);
}

static void ignored_errors_commit_no_part(dqlite_client *client) {
    struct script script;
    OK(WRITE(0, ONE, "cut", TWO, "INSERT INTO t VALUES (4)"));
    CHECK(runs == 2 && take_sum() == 7);
    OK(WRITE(0, ONE, ONE, TWO));
    CHECK(runs == 1 && take_sum() == 3);
    FAILS(WRITE(0, ONE, "INSERT OR ROLLBACK INTO t VALUES (1)", TWO), ERROR, NOT_COMMITTED, "UNIQUE");
    CHECK(script.status == DQLITE_CLIENT_TRANSACTION_ENDED && runs == 1 && take_sum() == 0);
    CHECK(WRITE(OWN_ERROR, ONE, "INSERT OR ROLLBACK INTO t VALUES (1)") == OWN_ERROR && runs == 1 && take_sum() == 0);
    FAILS(WRITE(0, ONE, "INSERT INTO child VALUES (9)"), ERROR, NOT_COMMITTED, "FOREIGN KEY");
    STATE(NO_TRANSACTION);
    CHECK(runs == 1 && take_sum() == 0);
}

static int end_by_hand(dqlite_client *client, void *context) {
    (void)context;
    OK(dqlite_client_exec(client, ONE));
    FAILS(dqlite_client_commit(client), MISUSE, NOT_COMMITTED, "a callback cannot commit");
    FAILS(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE), MISUSE, NOT_COMMITTED, "a callback cannot");
    FAILS(dqlite_client_set_session_setup(client, ""), MISUSE, NOT_COMMITTED, "a callback cannot");
    dqlite_client_rollback(client);
    FAILS(dqlite_client_exec(client, TWO), TRANSACTION_ENDED, NOT_COMMITTED, "cannot roll back");
    return DQLITE_CLIENT_OK;
}

static void callback_cannot_end_its_transaction(dqlite_client *client) {
    struct script script;
    CHECK(WRITE(OWN_ERROR, ONE, TWO "; END") == OWN_ERROR && script.status == DQLITE_CLIENT_MISUSE && take_sum() == 0);
    FAILS(WRITE(0, ONE, "ROLLBACK", TWO), MISUSE, NOT_COMMITTED, "cannot roll back");
    CHECK(runs == 1 && take_sum() == 0);
    FAILS(WRITE(0, ONE, "SELECT 1; ROLLBACK; " TWO), MISUSE, NOT_COMMITTED, "cannot roll back");
    CHECK(runs == 1 && take_sum() == 0);
    OK(WRITE(0, ONE, "SAVEPOINT s", TWO, "ROLLBACK TRANSACTION TO s"));
    CHECK(take_sum() == 1);
    FAILS(dqlite_client_write_repeatable(client, end_by_hand, NULL), MISUSE, NOT_COMMITTED, "cannot roll back");
    CHECK(take_sum() == 0);
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    FAILS(WRITE(0, ONE), MISUSE, NOT_COMMITTED, "a transaction is open");
    dqlite_client_rollback(client);
}

static int nest(dqlite_client *client, void *context) {
    (void)context;
    struct script script;
    OK(WRITE(0, ONE));
    CHECK(WRITE(OWN_ERROR, TWO) == OWN_ERROR);
    script = (struct script){0, {TWO}, 0};
    OK(dqlite_client_read_repeatable(client, perform, &script));
    CHECK(script.status == DQLITE_CLIENT_MISUSE);
    return dqlite_client_exec(client, "INSERT INTO t VALUES (4)");
}

static int fail_before_a_read(dqlite_client *client, void *context) {
    (void)context;
    int status = dqlite_client_exec(client, ONE "; " ONE);
    OK(dqlite_client_read_repeatable(client, perform, &(struct script){0}));
    return status;
}

static void nested_call_keeps_an_earlier_error(dqlite_client *client) {
    FAILS(dqlite_client_write_repeatable(client, fail_before_a_read, NULL), ERROR, NOT_COMMITTED, "UNIQUE");
    CHECK(take_sum() == 0);
}

static int insert_after_counts(dqlite_client *client, void *context) {
    (void)context;
    CHECK(dqlite_client_last_insert_rowid(client) == 42 && dqlite_client_changes(client) == 2);
    int status = dqlite_client_exec(client, "INSERT INTO t (rowid, x) VALUES (50, 4)");
    if (runs++ == 0) cut_connection();
    return status;
}

static void each_run_gets_the_earlier_counts(dqlite_client *client) {
    OK(dqlite_client_exec(client, "INSERT INTO t (rowid, x) VALUES (41, 1), (42, 2)"));
    OK(dqlite_client_write_repeatable(client, insert_after_counts, NULL));
    CHECK(dqlite_client_last_insert_rowid(client) == 50 && runs == 2 && take_sum() == 7);
}

static void nested_write_is_a_savepoint(dqlite_client *client) {
    OK(dqlite_client_write_repeatable(client, nest, NULL));
    CHECK(take_sum() == 5);
}

static int step_once(dqlite_client *client, void *stmt) {
    (void)client;
    int status = dqlite_client_step(stmt);
    return status == DQLITE_CLIENT_ROW ? DQLITE_CLIENT_OK : status;
}

static void outer_rows_stay_outside(dqlite_client *client) {
    struct script script;
    dqlite_client_stmt *stmt = prepare(client, "VALUES (1), (2)");
    ROW(stmt);
    FAILS(dqlite_client_write_repeatable(client, step_once, stmt), MISUSE, NOT_COMMITTED, "outside the callback");
    OK(WRITE(0, "cut", ONE));
    ROW(stmt);
    CHECK(dqlite_client_column_int64(stmt, 0) == 2 && take_sum() == 1);
    dqlite_client_finalize(stmt);
}

static int stop(void *calls) {
    return ++*(int *)calls > 1;
}

static void interrupt_stops_all_but_the_commit(dqlite_client *client) {
    struct script script;
    FAILS(WRITE(0, ONE, "stop", TWO), INTERRUPTED, NOT_COMMITTED, "interrupted");
    CHECK(script.status == DQLITE_CLIENT_INTERRUPTED && runs == 1 && take_sum() == 0);
    FAILS(WRITE(0, ONE, "cut", "stop"), INTERRUPTED, NOT_COMMITTED, "interrupted");
    CHECK(runs == 1 && take_sum() == 0);
    marker = "COMMIT", impatient = client, loss = RESPONSE;
    OK(WRITE(0, ONE));
    marker = NULL, impatient = NULL;
    CHECK(loss == NOTHING && runs == 1 && take_sum() == 1);

    int calls = 0;
    dqlite_client_set_interrupt_hook(client, stop, &calls);
    FAILS(WRITE(0, ONE, NUMBERS "SELECT max(i) FROM n"), INTERRUPTED, NOT_COMMITTED, "interrupted");
    dqlite_client_set_interrupt_hook(client, NULL, NULL);
    CHECK(take_sum() == 0);
}

static int always_cut(dqlite_client *client, void *context) {
    (void)client, (void)context;
    cut_connection();
    return DQLITE_CLIENT_OK;
}

static void runs_end_at_the_timeout(dqlite_client *client) {
    struct script script;
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 200));
    CHECK(dqlite_client_begin(other, DQLITE_CLIENT_IMMEDIATE) == DQLITE_CLIENT_OK);
    int status = WRITE(0, ONE);
    CHECK_CLIENT(has_error(client, status, DQLITE_CLIENT_NOT_COMMITTED, "CALL_TIMEOUT"));
    dqlite_client_rollback(other);
    CHECK(runs == 0);
    status = dqlite_client_write_repeatable(client, always_cut, NULL);
    CHECK_CLIENT(has_error(client, status, DQLITE_CLIENT_NOT_COMMITTED, "CALL_TIMEOUT"));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 120000));
}

static int sum_twice(dqlite_client *client, void *stmt) {
    struct script script;
    FAILS(dqlite_client_exec(client, TWO), MISUSE, NOT_COMMITTED, "read-only");
    FAILS(WRITE(0, TWO), MISUSE, NOT_COMMITTED, "read-only");
    ROW(stmt);
    int64_t sum = dqlite_client_column_int64(stmt, 0);
    CHECK(sum == ++runs);
    OK(dqlite_client_reset(stmt));
    as_other("UPDATE t SET x = x + 1");
    if (runs == 1) cut_connection();
    if (dqlite_client_step(stmt) != DQLITE_CLIENT_ROW) return OWN_ERROR;
    CHECK(dqlite_client_column_int64(stmt, 0) == sum);
    return DQLITE_CLIENT_OK;
}

static void read_sees_one_snapshot(dqlite_client *client) {
    as_other(ONE);
    dqlite_client_stmt *stmt = prepare(client, "SELECT sum(x) FROM t");
    OK(dqlite_client_read_repeatable(client, sum_twice, stmt));
    STATE(NO_TRANSACTION);
    CHECK(runs == 2 && take_sum() == 3);
    dqlite_client_finalize(stmt);
}

static int fork_once(dqlite_client *client, void *child) {
    int status = dqlite_client_exec(client, "INSERT INTO t SELECT count(*) + 1 FROM t");
    if (runs++ == 0) *(pid_t *)child = fork();
    return status;
}

static void only_the_parent_commits(dqlite_client *client) {
    pid_t child;
    int status = dqlite_client_write_repeatable(client, fork_once, &child);
    if (child == 0) _Exit(status);
    OK(status);
    CHECK(waitpid(child, &status, 0) == child && WEXITSTATUS(status) == DQLITE_CLIENT_MISUSE && take_sum() == 1);
}

static void *insert_as_other(void *context) {
    as_other(ONE);
    return context;
}

static int refuse_if_taken(dqlite_client *client, void *is_taken) {
    if (!dqlite_client_exec(client, ONE)) return DQLITE_CLIENT_DONE;
    *(bool *)is_taken = strstr(dqlite_client_error_message(client), "UNIQUE");
    return OWN_ERROR;
}

static void own_error_waits_for_what_the_callback_saw(dqlite_client *client) {
    char leader[64];
    OK(dqlite_client_connect(client));
    snprintf(leader, sizeof leader, "%s", dqlite_client_leader_address(client));
    command("freeze-others", leader);
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, insert_as_other, NULL) == 0);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 200));
    // With group commit, the callback sees the other's row, although a failover could still discard it.
    bool is_taken = false;
    int status;
    do status = dqlite_client_write_repeatable(client, refuse_if_taken, &is_taken);
    while (!is_taken);
    FAILS(status, TIMEOUT, NOT_COMMITTED, "in time");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 120000));
    command("resume-others", leader);
    CHECK(dqlite_client_write_repeatable(client, refuse_if_taken, &is_taken) == OWN_ERROR);
    pthread_join(thread, NULL);
    CHECK(take_sum() == 1);
}

static void lost_session_ends_the_runs(dqlite_client *client) {
    struct script script;
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, 0));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, 1));
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE source AS SELECT 5"));
    OK(WRITE(0, "INSERT INTO t SELECT * FROM source"));
    CHECK(take_sum() == 5);
    FAILS(WRITE(0, ONE, "cut", TWO), SESSION_LOST, NOT_COMMITTED, "reset_session");
    CHECK(runs == 1 && take_sum() == 0);
}

void test_callbacks(const char *addresses) {
    other = open_patiently(addresses, "callbacks");
    as_other("CREATE TABLE t (x PRIMARY KEY); CREATE TABLE seat (id INTEGER PRIMARY KEY, guest);"
             "CREATE TABLE child (x REFERENCES t DEFERRABLE INITIALLY DEFERRED)");
    dqlite_client *client = open_patiently(addresses, "callbacks");
    make_lossy(client);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_INITIAL_BACKOFF_MS, 1));
    for (int has_session = 0; has_session < 2; has_session++) {
        if (has_session) OK(dqlite_client_set_session_setup(client, "PRAGMA recursive_triggers = ON"));
        RUN(each_run_gets_its_own_rows, client);
        RUN(own_error_rolls_back, client);
        RUN(ignored_errors_commit_no_part, client);
        RUN(callback_cannot_end_its_transaction, client);
        RUN(nested_write_is_a_savepoint, client);
        RUN(nested_call_keeps_an_earlier_error, client);
        RUN(each_run_gets_the_earlier_counts, client);
        RUN(outer_rows_stay_outside, client);
        RUN(interrupt_stops_all_but_the_commit, client);
        RUN(runs_end_at_the_timeout, client);
        RUN(read_sees_one_snapshot, client);
        RUN(only_the_parent_commits, client);
        RUN(own_error_waits_for_what_the_callback_saw, client);
    }
    RUN(lost_session_ends_the_runs, client);
    dqlite_client_close(client);
    dqlite_client_close(other);
}

static int insert_counts_and_linger(dqlite_client *client, void *context) {
    (void)context;
    int status = dqlite_client_exec(client, "INSERT INTO t VALUES (last_insert_rowid() * 100 + changes())");
    // The node ends the transaction of the first run, but the session lasts.
    while (runs == 0 && !status) pause_briefly(), status = dqlite_client_exec(client, "SELECT 1");
    runs++;
    return status;
}

void test_repetition_in_one_session(const char *addresses) {
    other = open_patiently(addresses, "repetition");
    as_other("CREATE TABLE t (x)");
    for (int has_setup = 0; has_setup < 2; has_setup++) {
        dqlite_client *client = open_patiently(addresses, "repetition");
        OK(has_setup ? dqlite_client_set_session_setup(client, "")
                     : dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, 1));
        OK(dqlite_client_exec(client, "INSERT INTO t (rowid, x) VALUES (41, 0), (42, 0)"));
        OK(dqlite_client_write_repeatable(client, insert_counts_and_linger, NULL));
        CHECK(runs >= 2 && take_sum() == 4202);
        dqlite_client_close(client);
    }
    dqlite_client_close(other);
}

static int leave_rows_unread(dqlite_client *client, void *stmt) {
    ROW(stmt);
    command("freeze", dqlite_client_leader_address(client));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 50));
    return DQLITE_CLIENT_OK;
}

void test_timeout_of_a_reset(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "repetition");
    dqlite_client_stmt *stmt = prepare(client, NUMBERS "SELECT i FROM n");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS, 50));
    FAILS(dqlite_client_read_repeatable(client, leave_rows_unread, stmt), TIMEOUT, NOT_COMMITTED, "in time");
    dqlite_client_finalize(stmt);
    dqlite_client_close(client);
}
