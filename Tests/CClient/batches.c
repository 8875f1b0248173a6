// Tests of atomic batches, with three nodes whose leader stays.
#include "support.h"

static void add(dqlite_client *client, dqlite_client_batch *batch, const char *sql, int64_t required_changes) {
    dqlite_client_stmt *stmt = prepare(client, sql);
    OK(dqlite_client_batch_add(batch, stmt, required_changes));
    dqlite_client_finalize(stmt);
}

// Adds the same statement twice, with other parameters.
static void add_transfer(dqlite_client *client, dqlite_client_batch *batch, int64_t amount) {
    dqlite_client_stmt *stmt = prepare(
        client,
        "UPDATE account SET balance = balance + ?1 WHERE id = ?2 AND balance + ?1 >= 0 RETURNING name, balance");
    for (int id = 2; id >= 1; id--) {
        OK(dqlite_client_bind_int64(stmt, 1, id == 1 ? -amount : amount));
        OK(dqlite_client_bind_int64(stmt, 2, id));
        OK(dqlite_client_batch_add(batch, stmt, 1));
    }
    dqlite_client_finalize(stmt);
}

static void batch_is_all_or_nothing(dqlite_client *client, dqlite_client_batch *batch) {
    add_transfer(client, batch, 60);
    add(client, batch, "INSERT INTO account VALUES (NULL, 'new', 0)", DQLITE_CLIENT_ANY_CHANGES);
    OK(dqlite_client_batch_run(batch));
    CHECK(dqlite_client_batch_failed_statement(batch) == -1);
    CHECK(dqlite_client_batch_changes(batch, 1) == 1 && dqlite_client_batch_last_insert_rowid(batch, 2) == 3);
    const dqlite_client_stmt *row = dqlite_client_batch_row(batch, 1, 0);
    CHECK(strcmp(dqlite_client_column_text(row, 0), "payer") == 0 && dqlite_client_column_int64(row, 1) == 40);
    CHECK(strcmp(dqlite_client_column_name(row, 1), "balance") == 0);
    CHECK(!dqlite_client_batch_row(batch, 1, 1) && !dqlite_client_batch_row(batch, 2, 0));
    CHECK(!dqlite_client_batch_row(batch, 3, 0) && !dqlite_client_batch_row(batch, -1, 0));

    FAILS(dqlite_client_batch_run(batch), ERROR, NOT_COMMITTED, "has changed 0 rows instead of 1");
    CHECK(dqlite_client_error_sqlite_code(client) == DQLITE_CLIENT_UNEXPECTED_CHANGES);
    CHECK(dqlite_client_batch_failed_statement(batch) == 1 && dqlite_client_batch_row_count(batch, 0) == 0);
    CHECK(integer(client, "SELECT balance FROM account WHERE id = 2") == 60);
}

static void failed_batch_leaves_its_transaction_open(dqlite_client *client, dqlite_client_batch *batch) {
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_exec(client, "DELETE FROM account WHERE id = 3"));
    FAILS(dqlite_client_batch_run(batch), ERROR, NOT_COMMITTED, "instead of 1");
    OK(dqlite_client_commit(client));
    CHECK(integer(client, "SELECT count(*) * 1000 + max(balance) FROM account") == 2060);
}

static void results_may_exceed_the_window(dqlite_client *client, dqlite_client_batch *batch) {
    dqlite_client_batch_clear(batch);
    OK(dqlite_client_batch_run(batch));
    for (int index = 0; index < 4; index++) add(client, batch, "SELECT zeroblob(300000) FROM account", 0);
    OK(dqlite_client_batch_run(batch));
    CHECK(dqlite_client_batch_row_count(batch, 3) == 2);
    CHECK(dqlite_client_column_size(dqlite_client_batch_row(batch, 3, 1), 0) == 300000);
}

static void unbound_statement_is_not_added(dqlite_client *client, dqlite_client_batch *batch) {
    dqlite_client_stmt *stmt = prepare(client, "SELECT ?");
    FAILS(dqlite_client_batch_add(batch, stmt, 0), MISUSE, NOT_COMMITTED, "parameter 1 is not set");
    FAILS(dqlite_client_batch_add(batch, stmt, -2), MISUSE, NOT_COMMITTED, "cannot change -2 rows");
    dqlite_client_finalize(stmt);
}

static int drop_index(void *context) {
    dqlite_client *client = context;
    if (dqlite_client_transaction_state(client) == DQLITE_CLIENT_NO_TRANSACTION) return 0;
    OK(dqlite_client_exec(client, "DROP INDEX names"));
    OK(dqlite_client_commit(client));
    return 0;
}

static void plan_is_that_of_the_batch(dqlite_client *client, dqlite_client_batch *batch, const char *addresses) {
    OK(dqlite_client_exec(client, "CREATE INDEX names ON account (name)"));
    dqlite_client_batch_clear(batch);
    add(client, batch, "EXPLAIN QUERY PLAN SELECT * FROM account WHERE name = 'payer'", DQLITE_CLIENT_ANY_CHANGES);
    add(client, batch, "UPDATE account SET balance = balance", DQLITE_CLIENT_ANY_CHANGES);
    dqlite_client *other = open_patiently(addresses, "batches");
    CHECK(dqlite_client_begin(other, DQLITE_CLIENT_IMMEDIATE) == DQLITE_CLIENT_OK);
    // The hook runs while the batch waits for the lock.
    dqlite_client_set_interrupt_hook(client, drop_index, other);
    OK(dqlite_client_batch_run(batch));
    dqlite_client_set_interrupt_hook(client, NULL, NULL);
    CHECK(strcmp(dqlite_client_column_text(dqlite_client_batch_row(batch, 0, 0), 3), "SCAN account") == 0);
    dqlite_client_close(other);
}

void test_batches(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "batches");
    OK(dqlite_client_exec(
        client, "CREATE TABLE account (id INTEGER PRIMARY KEY, name, balance);"
                "INSERT INTO account VALUES (1, 'payer', 100), (2, 'payee', 0)"));
    dqlite_client_batch *batch;
    OK(dqlite_client_batch_new(client, &batch));
    RUN(batch_is_all_or_nothing, client, batch);
    RUN(failed_batch_leaves_its_transaction_open, client, batch);
    RUN(results_may_exceed_the_window, client, batch);
    RUN(plan_is_that_of_the_batch, client, batch, addresses);
    RUN(unbound_statement_is_not_added, client, batch);
    dqlite_client_close(client);
    CHECK(dqlite_client_batch_run(batch) == DQLITE_CLIENT_MISUSE);
    dqlite_client_batch_free(batch);
}
