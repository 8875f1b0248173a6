// The write lock, and clients in several processes.
#include "support.h"

#include <signal.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { SQLITE_BUSY = 5 };

static void expect_success(pid_t child) {
    int status;
    CHECK(waitpid(child, &status, 0) == child && status == 0);
}

// Returns the result of a write that waits for the lock for some time.
static int write_within(dqlite_client *client, int milliseconds) {
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, milliseconds));
    return dqlite_client_exec(client, "INSERT INTO t VALUES (1)");
}

static void waiting_for_the_lock_is_temporary(dqlite_client *holder, dqlite_client *client) {
    CHECK(dqlite_client_begin(holder, DQLITE_CLIENT_IMMEDIATE) == DQLITE_CLIENT_OK);
    FAILS(write_within(client, 300), ERROR, NOT_COMMITTED, "locked");
    CHECK(dqlite_client_error_sqlite_code(client) == SQLITE_BUSY && dqlite_client_error_is_temporary(client));
    FAILS(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE), ERROR, NOT_COMMITTED, "locked");
    CHECK(dqlite_client_error_is_temporary(client));
    CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_NO_TRANSACTION);
    dqlite_client_rollback(holder);
}

static void children_get_their_own_rows(dqlite_client *client) {
    dqlite_client_stmt *select = prepare(client, "SELECT ?");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_HEARTBEATS, 1));
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    pid_t children[3];
    for (int child = 0; child < 3; child++) {
        if ((children[child] = fork()) != 0) continue;
        CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_LOST);
        FAILS(dqlite_client_commit(client), TRANSACTION_ENDED, NOT_COMMITTED, "ended");
        for (int number = child * 1000; number < child * 1000 + 100; number++) {
            OK(dqlite_client_bind_int64(select, 1, number));
            ROW(select);
            CHECK(dqlite_client_column_int64(select, 0) == number);
            DONE(select);
        }
        dqlite_client_close(client);
        _exit(0);
    }
    for (int child = 0; child < 3; child++) expect_success(children[child]);
    CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_OPEN);
    OK(dqlite_client_exec(client, "INSERT INTO t VALUES (2)"));
    OK(dqlite_client_commit(client));
    dqlite_client_finalize(select);
}

// Without heartbeats, the node would keep the lock for 60 seconds, which is longer than the writers wait here.
static void closing_frees_the_lock_despite_a_child(const char *addresses, dqlite_client *client) {
    dqlite_client *holder = open_patiently(addresses, "processes");
    CHECK(dqlite_client_begin(holder, DQLITE_CLIENT_IMMEDIATE) == DQLITE_CLIENT_OK);
    pid_t child = fork();
    if (child == 0) _exit((int)sleep(60));
    dqlite_client_close(holder);
    int status = write_within(client, 30000);
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    OK(status);
}

static void only_a_frozen_process_loses_the_lock(dqlite_client *holder, dqlite_client *client) {
    pid_t child = fork();
    if (child == 0) {
        client = holder;
        OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
        // The program is silent for longer than the node tolerates.
        nanosleep(&(struct timespec){.tv_sec = 4}, NULL);
        OK(dqlite_client_exec(client, "INSERT INTO t VALUES (3)"));
        raise(SIGSTOP);
        CHECK(dqlite_client_commit(client) != DQLITE_CLIENT_OK && dqlite_client_error_is_temporary(client));
        dqlite_client_close(client);
        _exit(0);
    }
    int status;
    CHECK(waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status));
    status = write_within(client, 30000);
    kill(child, SIGCONT);
    OK(status);
    expect_success(child);
    CHECK(integer(client, "SELECT count(*) FROM t WHERE a = 3") == 0);
}

static void state_shows_a_rollback_by_the_node(dqlite_client *client) {
    OK(dqlite_client_exec(client, "CREATE TABLE u (a UNIQUE ON CONFLICT ROLLBACK)"));
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    FAILS(dqlite_client_exec(client, "INSERT OR ABORT INTO u VALUES (1), (1)"), ERROR, NOT_COMMITTED, "UNIQUE");
    CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_OPEN);
    FAILS(dqlite_client_exec(client, "INSERT INTO u VALUES (1), (1)"), ERROR, NOT_COMMITTED, "UNIQUE");
    CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_LOST);
    FAILS(dqlite_client_exec(client, "INSERT INTO u VALUES (2)"), TRANSACTION_ENDED, NOT_COMMITTED, "");
    CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_LOST);
    dqlite_client_rollback(client);
    CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_NO_TRANSACTION);
}

void test_processes(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "processes"), *other = open_patiently(addresses, "processes");
    OK(dqlite_client_exec(client, "CREATE TABLE t (a)"));
    CHECK(dqlite_client_connect(other) == DQLITE_CLIENT_OK);
    RUN(waiting_for_the_lock_is_temporary, client, other);
    RUN(children_get_their_own_rows, client);
    RUN(closing_frees_the_lock_despite_a_child, addresses, other);
    RUN(only_a_frozen_process_loses_the_lock, client, other);
    RUN(state_shows_a_rollback_by_the_node, client);
    dqlite_client_close(other);
    dqlite_client_close(client);
}
