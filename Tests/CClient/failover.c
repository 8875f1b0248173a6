// Increments a counter while the leader is killed again and again, and compares it with the reported outcomes.
#include "support.h"

#include <pthread.h>
#include <stdatomic.h>

enum { WRITERS = 5, KILLS = 10, MAXIMUM_WRITES = 1 << 20, ACKNOWLEDGED = DQLITE_CLIENT_COMMITTED };

static const char *addresses;
static atomic_bool is_done;
static atomic_int last_write, acknowledged[WRITERS];
static char outcomes[MAXIMUM_WRITES];

static void *write_until_done(void *argument) {
    int writer = (int)(intptr_t)argument;
    bool uses_transactions = writer % 2;
    int mode = writer == 3 ? DQLITE_CLIENT_EARLY_RESPONSES : DQLITE_CLIENT_IMMEDIATE;
    dqlite_client *client = open_patiently(addresses, "counter");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_HEARTBEATS, writer == 1));
    bool returns_rows = writer == 2 || writer == 4;
    dqlite_client_stmt *insert = prepare(
        client, returns_rows ? "INSERT INTO increment VALUES (?) RETURNING id" : "INSERT INTO increment VALUES (?)");
    dqlite_client_batch *batch;
    OK(dqlite_client_batch_new(client, &batch));
    while (!is_done) {
        int id = ++last_write;
        CHECK(id < MAXIMUM_WRITES);
        OK(dqlite_client_bind_int64(insert, 1, id));
        int status = uses_transactions ? dqlite_client_begin(client, mode) : DQLITE_CLIENT_OK;
        if (writer == 4) {
            dqlite_client_batch_clear(batch);
            OK(dqlite_client_batch_add(batch, insert, 1));
            OK(dqlite_client_batch_run(batch));
            CHECK(dqlite_client_column_int64(dqlite_client_batch_row(batch, 0, 0), 0) == id);
        } else if (returns_rows) {
            ROW(insert);
            CHECK(dqlite_client_column_int64(insert, 0) == id);
            DONE(insert);
        } else if (status == DQLITE_CLIENT_OK) {
            status = dqlite_client_execute(insert);
        }
        if (status == DQLITE_CLIENT_OK && uses_transactions) status = dqlite_client_commit(client);
        dqlite_client_rollback(client);
        outcomes[id] = (char)(status == DQLITE_CLIENT_OK ? ACKNOWLEDGED : dqlite_client_error_outcome(client));
        if (status == DQLITE_CLIENT_OK) acknowledged[writer]++;
        // Only a transaction that was open when its leader died fails, and then it is certainly not committed.
        CHECK_CLIENT(status == DQLITE_CLIENT_OK || (uses_transactions && dqlite_client_error_is_temporary(client)));
    }
    dqlite_client_batch_free(batch);
    dqlite_client_finalize(insert);
    dqlite_client_close(client);
    return NULL;
}

static void wait_for_writes(void) {
    for (int writer = 0; writer < WRITERS; writer++) {
        for (int goal = acknowledged[writer] + 5; acknowledged[writer] < goal;) pause_briefly();
    }
}

// Reads the whole table, and returns false if an election interrupts that.
static bool count_writes(dqlite_client_stmt *select, char *counts, int64_t *counter) {
    memset(counts, 0, MAXIMUM_WRITES);
    int status;
    while ((status = dqlite_client_step(select)) == DQLITE_CLIENT_ROW) {
        counts[dqlite_client_column_int64(select, 0)]++;
        *counter = dqlite_client_column_int64(select, 1);
    }
    return status == DQLITE_CLIENT_DONE;
}

static void counter_matches_the_outcomes(dqlite_client *client) {
    pthread_t threads[WRITERS];
    for (intptr_t writer = 0; writer < WRITERS; writer++) {
        CHECK(pthread_create(&threads[writer], NULL, write_until_done, (void *)writer) == 0);
    }
    wait_for_writes();
    for (int kill = 0; kill < KILLS; kill++) {
        // This read also finds the leader, after the client has lost its connection while it was idle.
        CHECK(integer(client, "SELECT value FROM counter") > 0);
        char leader[64];
        snprintf(leader, sizeof leader, "%s", dqlite_client_leader_address(client));
        command("kill", leader);
        wait_for_writes();
        command("start", leader);
    }
    is_done = true;
    for (int writer = 0; writer < WRITERS; writer++) pthread_join(threads[writer], NULL);

    static char counts[MAXIMUM_WRITES];
    int64_t counter = 0, total = 0, by_outcome[4] = {0};
    dqlite_client_stmt *select = prepare(client, "SELECT id, (SELECT value FROM counter) FROM increment");
    while (!count_writes(select, counts, &counter)) CHECK_CLIENT(dqlite_client_error_is_temporary(client));
    dqlite_client_finalize(select);
    for (int id = 1; id <= last_write; id++) {
        CHECK(counts[id] == (outcomes[id] == ACKNOWLEDGED));
        total += counts[id];
        by_outcome[(int)outcomes[id]]++;
    }
    CHECK(counter == total);
    fprintf(
        stderr, "    counter %lld: %lld acknowledged, %lld not committed\n", (long long)counter,
        (long long)by_outcome[ACKNOWLEDGED], (long long)by_outcome[DQLITE_CLIENT_NOT_COMMITTED]);
}

void test_failover(const char *members) {
    addresses = members;
    // With one address, this client depends on the members that it learns.
    char first[64];
    snprintf(first, sizeof first, "%.*s", (int)strcspn(members, ","), members);
    dqlite_client *client = open_patiently(first, "counter");
    const char *schema = "CREATE TABLE IF NOT EXISTS counter AS SELECT 0 AS value;"
                         "CREATE TABLE IF NOT EXISTS increment (id);"
                         "CREATE TRIGGER IF NOT EXISTS count AFTER INSERT ON increment "
                         "BEGIN UPDATE counter SET value = value + 1; END";
    while (dqlite_client_exec(client, schema) != DQLITE_CLIENT_OK) {
        CHECK_CLIENT(dqlite_client_error_code(client) == DQLITE_CLIENT_LEADER_CHANGED);
    }
    RUN(counter_matches_the_outcomes, client);
    dqlite_client_close(client);
}
