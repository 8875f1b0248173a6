// A callback runs once, so it stores or reads all items of a source that cannot start over, or fails with none.
#include "lossy.h"

enum { ITEMS = 100, OWN_ERROR = -7 };
enum reaction { PASSES_ON, IGNORES, REPLACES };

static dqlite_client *other;

struct stream {
    dqlite_client_stmt *stmt;
    // The fault comes before this item, or after the last one. It is a verb of command(), or NULL for a cut connection.
    int fault_position;
    const char *verb;
    enum reaction reaction;
    char leader[64];
    int calls, taken, sum;
};

static int consume(dqlite_client *client, void *context) {
    struct stream *stream = context;
    stream->calls++;
    snprintf(stream->leader, sizeof stream->leader, "%s", dqlite_client_leader_address(client));
    for (;;) {
        if (stream->taken == stream->fault_position)
            stream->verb ? command(stream->verb, stream->leader) : cut_connection();
        if (stream->taken == ITEMS) return DQLITE_CLIENT_OK;
        OK(dqlite_client_bind_int64(stream->stmt, 1, ++stream->taken));
        int status;
        while ((status = dqlite_client_step(stream->stmt)) == DQLITE_CLIENT_ROW) {
            stream->sum += (int)dqlite_client_column_int64(stream->stmt, 0);
        }
        if (status == DQLITE_CLIENT_DONE || stream->reaction == IGNORES) continue;
        return stream->reaction == PASSES_ON ? status : OWN_ERROR;
    }
}

// Returns whether the call has succeeded.
static bool feed(dqlite_client *client, bool writes, struct stream *stream) {
    stream->stmt = prepare(client, writes ? "INSERT INTO t VALUES (?) RETURNING x" : "SELECT ?");
    int64_t rowid = dqlite_client_last_insert_rowid(client), changes = dqlite_client_changes(client);
    int status = (writes ? dqlite_client_write : dqlite_client_read)(client, consume, stream);
    CHECK_CLIENT(stream->calls == 1);
    CHECK_CLIENT(status ? status != OWN_ERROR && dqlite_client_error_is_temporary(client) : stream->sum == 5050);
    STATE(NO_TRANSACTION);
    if (status) CHECK(dqlite_client_last_insert_rowid(client) == rowid && dqlite_client_changes(client) == changes);
    CHECK(integer(other, "SELECT count(*) FROM t") == (writes && !status ? ITEMS : 0));
    if (writes && !status) CHECK(dqlite_client_exec(other, "DELETE FROM t") == DQLITE_CLIENT_OK);
    dqlite_client_finalize(stream->stmt);
    return !status;
}

static void a_loss_before_any_statement_stores_nothing(dqlite_client *client, int stride) {
    for (int position = 0; position <= ITEMS; position += stride) {
        enum reaction reaction = (enum reaction)(position % 3);
        CHECK(!feed(client, true, &(struct stream){.fault_position = position, .reaction = reaction}));
        // After its last query, a read has all that it needs.
        bool has_read = feed(client, false, &(struct stream){.fault_position = position, .reaction = reaction});
        CHECK(has_read == (position == ITEMS));
    }
}

static void only_a_lost_commit_fails(dqlite_client *client) {
    for (int index = 0; index < 4; index++) {
        marker = index < 2 ? "BEGIN" : "COMMIT";
        loss = index % 2 ? RESPONSE : REQUEST;
        CHECK(feed(client, true, &(struct stream){.fault_position = -1}) == (index != 2) && loss == NOTHING);
    }
    marker = NULL;
}

static int nest(dqlite_client *client, void *stream) {
    return dqlite_client_write_repeatable(client, consume, stream);
}

static void only_the_outermost_call_decides(dqlite_client *client) {
    struct stream stream = {prepare(client, "INSERT INTO t VALUES (?)"), .fault_position = 3};
    CHECK_CLIENT(dqlite_client_write(client, nest, &stream) && dqlite_client_error_is_temporary(client));
    CHECK(stream.calls == 1 && integer(other, "SELECT count(*) FROM t") == 0);
    dqlite_client_finalize(stream.stmt);
}

static int step_to_the_end(dqlite_client *client, void *stmt) {
    ROW(stmt);
    CHECK(dqlite_client_column_int64(stmt, 0) == 2);
    DONE(stmt);
    return DQLITE_CLIENT_OK;
}

static void a_query_can_be_the_source(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "VALUES (1), (2)");
    ROW(stmt);
    OK(dqlite_client_write(client, step_to_the_end, stmt));
    dqlite_client_finalize(stmt);
}

struct plan {
    dqlite_client_stmt *query;
    // SQL of another client, or NULL.
    const char *meanwhile;
    struct stream stream;
};

static int add_items(dqlite_client *client, dqlite_client_batch *writes, void *context) {
    struct plan *plan = context;
    plan->stream.calls++;
    int status = dqlite_client_step(plan->query);
    if (status != DQLITE_CLIENT_ROW) return status;
    if (plan->meanwhile) CHECK(dqlite_client_exec(other, plan->meanwhile) == DQLITE_CLIENT_OK);
    while (plan->stream.taken < ITEMS) {
        OK(dqlite_client_bind_int64(plan->stream.stmt, 1, ++plan->stream.taken));
        OK(dqlite_client_batch_add(writes, plan->stream.stmt, 1));
    }
    return DQLITE_CLIENT_OK;
}

// The connection has ended unnoticed before each call, unless the session could not renew itself.
static int try_optimistic(dqlite_client *client, const char *query, const char *meanwhile, int rows) {
    struct plan plan = {prepare(client, query), meanwhile, {.stmt = prepare(client, "INSERT INTO t VALUES (?)")}};
    dqlite_client_batch *writes;
    OK(dqlite_client_batch_new(client, &writes));
    if (!strstr(query, "temp.")) cut_connection();
    int status = dqlite_client_optimistic_once(client, writes, add_items, &plan);
    CHECK_CLIENT(plan.stream.calls == 1 && integer(other, "SELECT count(*) FROM t") == rows);
    CHECK(dqlite_client_exec(other, "DELETE FROM t") == DQLITE_CLIENT_OK);
    dqlite_client_batch_free(writes);
    dqlite_client_finalize(plan.query);
    dqlite_client_finalize(plan.stream.stmt);
    return status;
}

static void an_optimistic_callback_runs_once(dqlite_client *client) {
    OK(try_optimistic(client, "SELECT count(*) FROM t", NULL, ITEMS));
    FAILS(try_optimistic(client, "SELECT count(*) FROM t", "INSERT INTO t VALUES (0)", 1), ERROR, NOT_COMMITTED, "");
    CHECK(dqlite_client_error_is_temporary(client));
    FAILS(try_optimistic(client, NUMBERS "SELECT i FROM n", NULL, 0), MISUSE, NOT_COMMITTED, "not read to its end");
    FAILS(try_optimistic(client, "SELECT abs(-9223372036854775807 - 1)", NULL, 0), MISUSE, NOT_COMMITTED, "overflow");
    CHECK(!dqlite_client_error_is_temporary(client));
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE mine AS SELECT 1"));
    OK(try_optimistic(client, "SELECT * FROM temp.mine", NULL, ITEMS));
    OK(dqlite_client_reset_session(client));
}

static dqlite_client *open_both(const char *addresses) {
    other = open_patiently(addresses, "once");
    CHECK(dqlite_client_exec(other, "CREATE TABLE t (x)") == DQLITE_CLIENT_OK);
    return open_patiently(addresses, "once");
}

void test_once(const char *addresses) {
    dqlite_client *client = open_both(addresses);
    make_lossy(client);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_INITIAL_BACKOFF_MS, 1));
    for (int has_session = 0; has_session < 2; has_session++) {
        if (has_session) OK(dqlite_client_set_session_setup(client, ""));
        RUN(a_loss_before_any_statement_stores_nothing, client, has_session ? 25 : 1);
        RUN(only_a_lost_commit_fails, client);
        RUN(only_the_outermost_call_decides, client);
        RUN(a_query_can_be_the_source, client);
        RUN(an_optimistic_callback_runs_once, client);
    }
    dqlite_client_close(client);
    dqlite_client_close(other);
}

static void a_real_fault_stores_nothing(dqlite_client *client, bool writes, const char *verb, int position) {
    struct stream stream = {.fault_position = position, .verb = verb};
    // The callback waits for the end of the fault, so it outlasts the wait of a planned one.
    CHECK(!feed(client, writes, &stream));
    if (strcmp(verb, "transfer") != 0) command("start", stream.leader);
}

static void lost_rows_are_temporary(dqlite_client *client, const char *verb) {
    dqlite_client_stmt *stmt = prepare(client, NUMBERS "SELECT i, zeroblob(1000) FROM n");
    ROW(stmt);
    char leader[64];
    snprintf(leader, sizeof leader, "%s", dqlite_client_leader_address(client));
    command(verb, leader);
    while (dqlite_client_step(stmt) == DQLITE_CLIENT_ROW) continue;
    CHECK_CLIENT(dqlite_client_error_is_temporary(client));
    dqlite_client_finalize(stmt);
    command("start", leader);
}

void test_once_in_failovers(const char *addresses) {
    dqlite_client *client = open_both(addresses);
    RUN(a_real_fault_stores_nothing, client, true, "kill", 40);
    RUN(a_real_fault_stores_nothing, client, true, "kill", ITEMS);
    RUN(a_real_fault_stores_nothing, client, false, "kill", 40);
    RUN(a_real_fault_stores_nothing, client, true, "stop", 40);
    RUN(a_real_fault_stores_nothing, client, true, "transfer", 40);
    RUN(lost_rows_are_temporary, client, "kill");
    RUN(lost_rows_are_temporary, client, "stop");
    dqlite_client_close(client);
    dqlite_client_close(other);
}
