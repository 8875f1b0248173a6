// Local reads and live queries, while nodes are killed and frozen.
#include "support.h"

enum { ROUNDS = 6 };

// Reads the counter in a new transaction, which remains open.
static int64_t read_counter(dqlite_client *client, dqlite_client_stmt *select) {
    for (;;) {
        int status = dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY);
        if (status == DQLITE_CLIENT_OK) status = dqlite_client_step(select);
        if (status == DQLITE_CLIENT_ROW) return dqlite_client_column_int64(select, 0);
        CHECK_CLIENT(dqlite_client_error_is_temporary(client));
        dqlite_client_rollback(client);
    }
}

static void increment(dqlite_client *client) {
    OK(dqlite_client_exec(client, "UPDATE counter SET value = value + 1"));
}

static void snapshot_is_stable_and_rejects_writes(dqlite_client *writer, dqlite_client *client) {
    OK(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY));
    int64_t before = integer(client, "SELECT value FROM counter");
    increment(writer);
    CHECK(integer(client, "SELECT value FROM counter") == before);
    FAILS(dqlite_client_exec(client, "DELETE FROM counter"), MISUSE, NOT_COMMITTED, "read-only transaction");
    OK(dqlite_client_commit(client));
    dqlite_client_read_after(client, dqlite_client_read_token(writer));
    CHECK(integer(client, "SELECT value FROM counter") == before + 1);
}

static void token_shows_each_write(dqlite_client *writer, dqlite_client *client) {
    FAILS(dqlite_client_exec(client, "DELETE FROM counter"), MISUSE, NOT_COMMITTED, "local reads");
    FAILS(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE), MISUSE, NOT_COMMITTED, "READ_ONLY");
    FAILS(dqlite_client_await_change(client, 1), MISUSE, NOT_COMMITTED, "read-only transaction first");
    int64_t value = integer(writer, "SELECT value FROM counter");
    for (int round = 0; round < 50; round++) {
        uint64_t before = dqlite_client_read_token(writer);
        increment(writer);
        CHECK(dqlite_client_read_token(writer) > before);
        dqlite_client_read_after(client, dqlite_client_read_token(writer));
        CHECK(integer(client, "SELECT value FROM counter") == ++value);
    }
}

static void only_a_change_ends_the_wait(dqlite_client *writer, dqlite_client *client) {
    dqlite_client_stmt *select = prepare(client, "SELECT value FROM counter");
    int64_t value = read_counter(client, select);
    CHECK(dqlite_client_exec(writer, "INSERT INTO other VALUES (1)") == DQLITE_CLIENT_OK);
    FAILS(dqlite_client_await_change(client, 700), TIMEOUT, NOT_COMMITTED, "nothing has changed");
    dqlite_client_interrupt(client);
    FAILS(dqlite_client_await_change(client, -1), INTERRUPTED, NOT_COMMITTED, "interrupted");
    increment(writer);
    OK(dqlite_client_await_change(client, 120000));
    CHECK(read_counter(client, select) == value + 1);
    // More waits than a connection can have sessions are given up.
    for (int round = 0; round < 1100; round++) {
        CHECK(dqlite_client_await_change(client, 1) == DQLITE_CLIENT_TIMEOUT);
        OK(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY));
        ROW(select);
    }
    dqlite_client_rollback(client);
    dqlite_client_finalize(select);
}

static void copy_address(char address[64], const dqlite_client *client) {
    snprintf(address, 64, "%s", dqlite_client_leader_address(client));
}

static void live_query_misses_no_write(dqlite_client *writer, dqlite_client *client) {
    dqlite_client_stmt *select = prepare(client, "SELECT value FROM counter");
    int64_t value = read_counter(client, select);
    for (int round = 0; round < ROUNDS; round++) {
        int64_t goal = integer(writer, "SELECT value FROM counter") + 1;
        char victim[64];
        copy_address(victim, round % 3 == 0 ? writer : client);
        command(round % 3 == 2 ? "freeze" : "kill", victim);
        increment(writer);
        while (value < goal) {
            OK(dqlite_client_await_change(client, 120000));
            int64_t next = read_counter(client, select);
            CHECK(value <= next && next <= goal);
            value = next;
        }
        if (round % 3 == 2) command("kill", victim);
        command("start", victim);
    }
    dqlite_client_rollback(client);
    dqlite_client_finalize(select);
}

// Lets a client give up a frozen node soon.
static void hurry(dqlite_client *client) {
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_LIVENESS_TIMEOUT_MS, 1000));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS, 2000));
}

void test_live(const char *addresses, bool has_faults) {
    dqlite_client *writer = open_patiently(addresses, "live"), *client = writer;
    OK(dqlite_client_exec(client, "CREATE TABLE IF NOT EXISTS counter AS SELECT 0 AS value"));
    OK(dqlite_client_exec(client, "CREATE TABLE IF NOT EXISTS other (a)"));
    dqlite_client_members *members;
    OK(dqlite_client_list_members(client, &members));
    char follower[64];
    bool first_leads = strcmp(dqlite_client_members_address(members, 0), dqlite_client_leader_address(writer)) == 0;
    snprintf(follower, sizeof follower, "%s", dqlite_client_members_address(members, first_leads));
    dqlite_client_members_free(members);

    client = open_patiently(follower, "live");
    if (!has_faults) RUN(snapshot_is_stable_and_rejects_writes, writer, client);
    OK(dqlite_client_read_locally(client, 60000));
    dqlite_client_read_after(client, dqlite_client_read_token(writer));
    if (has_faults) {
        hurry(writer);
        hurry(client);
        RUN(live_query_misses_no_write, writer, client);
    } else {
        RUN(snapshot_is_stable_and_rejects_writes, writer, client);
        RUN(token_shows_each_write, writer, client);
        RUN(only_a_change_ends_the_wait, writer, client);
        CHECK(strcmp(dqlite_client_leader_address(client), follower) == 0);
    }
    dqlite_client_close(client);
    dqlite_client_close(writer);
}
