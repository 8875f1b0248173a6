// Transactions that read without the write lock, and let the leader check their reads with their writes (rule 69).
#include "internal.h"

struct dqlc_optimistic {
    dqlite_client_batch *writes;
    dqlite_client_optimistic_callback *callback;
    void *context;
    bool is_repeatable;
    // The result of the callback's last run, and the error that describes it.
    int value;
    struct dqlc_error error;
    // Whether that run records its queries, and whether it has seen more than these.
    bool is_recording, is_incomplete;
    struct dqlc_reads reads;
    // The space for reads, and the bytes of those that are recorded.
    size_t capacity, size;
};

static void forget_reads(struct dqlc_optimistic *run) {
    while (run->reads.count > 0) dqlite__checked_read__free_unpacked(run->reads.items[--run->reads.count], NULL);
    run->size = 0;
    run->is_incomplete = false;
}

// Returns false if a limit or a lack of memory prevents it.
static bool add_read(struct dqlc_optimistic *run, const Dqlite__QuerySQLRequest *query) {
    Dqlite__CheckedRead read = DQLITE__CHECKED_READ__INIT;
    read.sql = query->sql;
    read.n_parameters = query->n_parameters;
    read.parameters = query->parameters;
    size_t size = dqlite__checked_read__get_packed_size(&read);
    if (run->reads.count == DQLC_MAXIMUM_BATCH || (run->size += size) > DQLC_MAXIMUM_ENVELOPE) return false;
    if (run->reads.count == run->capacity) {
        Dqlite__CheckedRead **items = realloc(run->reads.items, (2 * run->capacity + 8) * sizeof *items);
        if (!items) return false;
        run->reads.items = items;
        run->capacity = 2 * run->capacity + 8;
    }
    // Encoding and decoding make a deep copy.
    uint8_t *bytes = malloc(size + 1);
    if (!bytes) return false;
    Dqlite__CheckedRead *copy = dqlite__checked_read__unpack(NULL, dqlite__checked_read__pack(&read, bytes), bytes);
    free(bytes);
    if (copy) run->reads.items[run->reads.count++] = copy;
    return copy != NULL;
}

int dqlc_record_query(dqlite_client *client, Dqlite__Request *request) {
    struct dqlc_optimistic *run = client->optimistic;
    if (!run) return DQLITE_CLIENT_OK;
    if (dqlc_batch_count(run->writes) > 0) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE,
            "an optimistic transaction cannot read its own writes; run all queries before you add the first write");
    }
    if (!run->is_recording || run->is_incomplete) return DQLITE_CLIENT_OK;
    request->wants_digest = add_read(run, request->query_sql);
    run->is_incomplete = !request->wants_digest;
    return DQLITE_CLIENT_OK;
}

// Only one result arrives at a time, so it belongs to the last read.
void dqlc_record_digest(dqlite_client *client, Dqlite__RowsResponse *rows) {
    struct dqlc_optimistic *run = client->optimistic;
    if (!run || run->is_incomplete || run->reads.count == 0 || rows->digest.len == 0) return;
    ProtobufCBinaryData *digest = &run->reads.items[run->reads.count - 1]->digest;
    free(digest->data);
    *digest = rows->digest;
    rows->digest = (ProtobufCBinaryData){0, NULL};
}

void dqlc_record_failure(dqlite_client *client) {
    if (client->optimistic) client->optimistic->is_incomplete = true;
}

static int call_program(dqlite_client *client, void *context) {
    struct dqlc_optimistic *run = context;
    return run->callback(client, run->writes, run->context);
}

// Runs the callback in the open transaction, where it can only read.
static int collect_writes(dqlite_client *client, struct dqlc_optimistic *run) {
    struct dqlc_optimistic *outer = client->optimistic;
    forget_reads(run);
    dqlite_client_batch_clear(run->writes);
    client->optimistic = run;
    int value = dqlite_client_read(client, call_program, run);
    client->optimistic = outer;
    // The callback may have returned an error only because it has read outdated rows, so its reads still count.
    if (value != DQLITE_CLIENT_OK) dqlite_client_batch_clear(run->writes);
    return value;
}

static int run_with_lock(dqlite_client *client, void *context) {
    struct dqlc_optimistic *run = context;
    int value = collect_writes(client, run);
    return value == DQLITE_CLIENT_OK && dqlc_batch_count(run->writes) > 0 ? dqlite_client_batch_run(run->writes)
                                                                          : value;
}

static int run_without_lock(dqlite_client *client, void *context) {
    struct dqlc_optimistic *run = context;
    run->value = collect_writes(client, run);
    run->error = client->error;
    return DQLITE_CLIENT_OK;
}

// Only a read-only transaction gets digests, and it cannot use the client's session. The check runs in that session, so
// it finds any result on which the session's settings or TEMP objects have an effect.
static int read_snapshot(dqlite_client *client, struct dqlc_optimistic *run) {
    client->optimistic = run;
    run->is_recording = true;
    int status = dqlc_transact(client, false, run->is_repeatable, run_without_lock, run);
    run->is_recording = false;
    client->optimistic = NULL;
    return status;
}

static bool can_be_checked(const struct dqlc_optimistic *run) {
    if (run->is_incomplete || run->reads.count + dqlc_batch_count(run->writes) > DQLC_MAXIMUM_BATCH) return false;
    for (size_t index = 0; index < run->reads.count; index++) {
        if (run->reads.items[index]->digest.len == 0) return false;
    }
    return true;
}

// Returns whether the check has failed in a way that a run with the lock avoids.
static bool needs_lock(const dqlite_client *client) {
    const struct dqlc_error *error = &client->error;
    if (error->outcome != DQLITE_CLIENT_NOT_COMMITTED) return false;
    return error->sqlite_code == DQLC_CHANGED_READ || error->code == DQLITE_CLIENT_TOO_BIG;
}

// The callback's own error may rest on outdated rows, so it can only be a part of the message.
static int fail_unchecked(dqlite_client *client, const struct dqlc_optimistic *run) {
    bool has_error = run->value > DQLITE_CLIENT_OK;
    return dqlc_fail(
        &client->error, DQLITE_CLIENT_MISUSE,
        "the leader cannot check this optimistic transaction, because a query has failed or was not read to its end, "
        "or because it has more than %d statements; change that, or make it repeatable%s%s",
        DQLC_MAXIMUM_BATCH, has_error ? "; the last error was: " : "", has_error ? run->error.message : "");
}

// Sets `*status` and returns true, unless the callback has to run with the lock.
static bool try_without_lock(dqlite_client *client, struct dqlc_optimistic *run, int *status) {
    if ((*status = read_snapshot(client, run)) != DQLITE_CLIENT_OK) return true;
    if (!can_be_checked(run)) {
        *status = fail_unchecked(client, run);
        return !run->is_repeatable;
    }
    if (run->reads.count > 0 || dqlc_batch_count(run->writes) > 0) {
        if ((*status = dqlc_enter(client)) != DQLITE_CLIENT_OK) return true;
        if ((*status = dqlc_batch_run(run->writes, run->reads)) != DQLITE_CLIENT_OK) {
            return !run->is_repeatable || !needs_lock(client);
        }
    }
    if ((*status = run->value) != DQLITE_CLIENT_OK) {
        client->error = run->error;
        client->error.outcome = DQLITE_CLIENT_NOT_COMMITTED;
    }
    return true;
}

static int transact(dqlite_client *client, struct dqlc_optimistic run) {
    // In a transaction, and for a client that cannot write, dqlc_transact() decides what happens.
    bool takes_lock = client->transaction.session || client->local_lag >= 0;
    // A snapshot lacks the session's state, so its results could differ from those of the check in every attempt. Only
    // the node can tell what a setup leaves in the session.
    bool needs_setup = !takes_lock && !run.is_repeatable && client->renewal.setup && !client->has_used_session;
    int status = needs_setup ? dqlite_client_connect(client) : DQLITE_CLIENT_OK;
    if (status != DQLITE_CLIENT_OK) return status;
    if (!run.is_repeatable && dqlc_may_change_results(client)) takes_lock = true;
    if (takes_lock || !try_without_lock(client, &run, &status)) {
        status = dqlc_transact(client, true, run.is_repeatable, run_with_lock, &run);
    }
    forget_reads(&run);
    free(run.reads.items);
    return status;
}

int dqlite_client_optimistic_once(
    dqlite_client *client, dqlite_client_batch *writes, dqlite_client_optimistic_callback *callback, void *context) {
    return transact(client, (struct dqlc_optimistic){.writes = writes, .callback = callback, .context = context});
}

int dqlite_client_optimistic_repeatable(
    dqlite_client *client, dqlite_client_batch *writes, dqlite_client_optimistic_callback *callback, void *context) {
    struct dqlc_optimistic run = {.writes = writes, .callback = callback, .context = context, .is_repeatable = true};
    return transact(client, run);
}
