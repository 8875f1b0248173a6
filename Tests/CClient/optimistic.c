// dqlite_client_optimistic_repeatable(), with and without a session. Tests/Python compares random ones with plain
// SQLite.
#include "lossy.h"

enum { SOLD_OUT = -3 };

static dqlite_client *other;

struct sale {
    dqlite_client_stmt *query, *update;
    // The event after the query of the first run: SQL of another client, "cut", or "lose" for a lost response.
    const char *meanwhile;
    // The number of runs, and of those that have had the write lock.
    int runs, locked_runs;
    int64_t stock;
    bool reads_again;
};

static int sell(dqlite_client *client, dqlite_client_batch *writes, void *context) {
    struct sale *sale = context;
    if (dqlite_client_exec(other, "BEGIN IMMEDIATE; ROLLBACK") != DQLITE_CLIENT_OK) sale->locked_runs++;
    int status = dqlite_client_step(sale->query);
    if (status != DQLITE_CLIENT_ROW) return status;
    sale->stock = dqlite_client_column_int64(sale->query, 0);
    if (sale->runs++ == 0 && sale->meanwhile) {
        if (strcmp(sale->meanwhile, "cut") == 0) cut_connection();
        if (strcmp(sale->meanwhile, "cut") != 0) CHECK(dqlite_client_exec(other, sale->meanwhile) == DQLITE_CLIENT_OK);
    }
    OK(dqlite_client_bind_int64(sale->update, 1, sale->stock - 1));
    OK(dqlite_client_batch_add(writes, sale->update, 1));
    if (sale->reads_again) return dqlite_client_reset(sale->query), dqlite_client_step(sale->query);
    return sale->stock > 0 ? DQLITE_CLIENT_OK : SOLD_OUT;
}

// Sells one of `stock` items, and checks the result, the runs, and the stock that is left.
static void
expect(dqlite_client *client, const char *query, struct sale sale, int stock, int status, int locked_runs, int left) {
    char sql[64];
    snprintf(sql, sizeof sql, "UPDATE item SET stock = %d", stock);
    OK(dqlite_client_exec(client, sql));
    sale.query = prepare(client, query);
    sale.update = prepare(client, "UPDATE item SET stock = ? RETURNING stock --~");
    dqlite_client_batch *writes;
    OK(dqlite_client_batch_new(client, &writes));
    if (sale.meanwhile && strcmp(sale.meanwhile, "lose") == 0) sale.meanwhile = NULL, loss = RESPONSE;
    CHECK_CLIENT(dqlite_client_optimistic_repeatable(client, writes, sell, &sale) == status);
    CHECK(status == DQLITE_CLIENT_OK || has_error(client, status, DQLITE_CLIENT_NOT_COMMITTED, ""));
    CHECK(sale.runs == 1 + locked_runs && sale.locked_runs == locked_runs && loss == NOTHING);
    CHECK(status || dqlite_client_column_int64(dqlite_client_batch_row(writes, 0, 0), 0) == left);
    STATE(NO_TRANSACTION);
    CHECK(integer(other, "SELECT stock FROM item") == left);
    dqlite_client_batch_free(writes);
    dqlite_client_finalize(sale.query);
    dqlite_client_finalize(sale.update);
}

static void only_a_changed_result_needs_the_lock(dqlite_client *client) {
    const char *query = "SELECT stock FROM item";
    expect(client, query, (struct sale){0}, 5, DQLITE_CLIENT_OK, 0, 4);
    expect(client, query, (struct sale){.meanwhile = "UPDATE item SET name = name + 1"}, 5, DQLITE_CLIENT_OK, 0, 4);
    expect(client, query, (struct sale){.meanwhile = "UPDATE item SET stock = 3"}, 5, DQLITE_CLIENT_OK, 1, 2);
    expect(client, query, (struct sale){.meanwhile = "lose"}, 5, DQLITE_CLIENT_OK, 0, 4);
    // The leader has not seen the end of this result.
    expect(client, NUMBERS "SELECT (SELECT stock FROM item) FROM n", (struct sale){0}, 5, DQLITE_CLIENT_OK, 1, 4);
}

static void own_error_needs_confirmed_reads(dqlite_client *client) {
    const char *query = "SELECT stock FROM item";
    expect(client, query, (struct sale){0}, 0, SOLD_OUT, 0, 0);
    expect(client, query, (struct sale){.meanwhile = "UPDATE item SET stock = 3"}, 0, DQLITE_CLIENT_OK, 1, 2);
    expect(client, query, (struct sale){.reads_again = true}, 5, DQLITE_CLIENT_MISUSE, 0, 5);
}

static void reads_outlast_their_connection(dqlite_client *client) {
    expect(client, "SELECT stock FROM item", (struct sale){.meanwhile = "cut"}, 5, DQLITE_CLIENT_OK, 0, 4);
}

void test_optimistic(const char *addresses) {
    other = open_patiently(addresses, "optimistic");
    dqlite_client *client = other;
    OK(dqlite_client_exec(client, "CREATE TABLE item AS SELECT 0 AS name, 0 AS stock"));
    OK(dqlite_client_set_session_setup(client, "PRAGMA busy_timeout = 0"));
    client = open_patiently(addresses, "optimistic");
    make_lossy(client);
    for (int has_session = 0; has_session < 2; has_session++) {
        if (has_session) OK(dqlite_client_set_session_setup(client, "PRAGMA recursive_triggers = ON"));
        RUN(only_a_changed_result_needs_the_lock, client);
        RUN(own_error_needs_confirmed_reads, client);
        RUN(reads_outlast_their_connection, client);
    }
    CHECK(integer(client, "PRAGMA recursive_triggers") == 1);
    dqlite_client_close(client);
    dqlite_client_close(other);
}
