// Atomic batches. See AtomicBatchRequest in docs/protocol.md.
#include "internal.h"

// The columns in the result of a batch.
enum { CHANGES, ROWID, ROWS, COLUMNS };
// The memory for the decoded rows of a batch.
enum { MAXIMUM_ROWS = 256 << 20 };

struct output {
    int64_t changes, last_insert_rowid;
    // NULL for a statement without columns.
    Dqlite__RowsResponse *rows;
};

struct dqlite_client_batch {
    dqlite_client *client;
    Dqlite__BatchStatement **statements;
    size_t count, capacity;
    // The outputs of the last run, which belong to the first statements.
    struct output *outputs;
    size_t output_count;
    int failed_statement;
    // The row that dqlite_client_batch_row() has returned.
    dqlite_client_stmt row;
    Dqlite__Response part;
};

int dqlite_client_batch_new(dqlite_client *client, dqlite_client_batch **batch) {
    *batch = calloc(1, sizeof **batch);
    if (!*batch) return dqlc_fail_memory(&client->error);
    (*batch)->client = client;
    (*batch)->failed_statement = -1;
    client->references++;
    return DQLITE_CLIENT_OK;
}

static void forget_outputs(dqlite_client_batch *batch) {
    while (batch->output_count > 0) dqlc_rows_free(batch->outputs[--batch->output_count].rows);
    free(batch->outputs);
    batch->outputs = NULL;
    batch->row.part = NULL;
    batch->row.column_count = 0;
    batch->failed_statement = -1;
}

void dqlite_client_batch_clear(dqlite_client_batch *batch) {
    forget_outputs(batch);
    while (batch->count > 0) dqlite__batch_statement__free_unpacked(batch->statements[--batch->count], NULL);
}

void dqlite_client_batch_free(dqlite_client_batch *batch) {
    if (!batch) return;
    dqlite_client_batch_clear(batch);
    dqlc_release(batch->client);
    free(batch->statements);
    free(batch);
}

size_t dqlc_batch_count(const dqlite_client_batch *batch) {
    return batch->count;
}

int dqlc_batch_add_packed(dqlite_client_batch *batch, const uint8_t *bytes, size_t size) {
    struct dqlc_error *error = &batch->client->error;
    if (batch->count == batch->capacity) {
        size_t capacity = 2 * batch->capacity + 8;
        Dqlite__BatchStatement **statements = realloc(batch->statements, capacity * sizeof *statements);
        if (!statements) return dqlc_fail_memory(error);
        batch->statements = statements;
        batch->capacity = capacity;
    }
    batch->statements[batch->count] = dqlite__batch_statement__unpack(NULL, size, bytes);
    if (!batch->statements[batch->count]) return dqlc_fail_memory(error);
    batch->count++;
    return DQLITE_CLIENT_OK;
}

int dqlite_client_batch_add(dqlite_client_batch *batch, const dqlite_client_stmt *stmt, int64_t required_changes) {
    struct dqlc_error *error = &batch->client->error;
    if (required_changes < DQLITE_CLIENT_ANY_CHANGES) {
        return dqlc_fail(
            error, DQLITE_CLIENT_MISUSE, "a statement cannot change %lld rows", (long long)required_changes);
    }
    int status = dqlc_check_parameters(stmt, error);
    if (status != DQLITE_CLIENT_OK) return status;
    Dqlite__BatchStatement statement = DQLITE__BATCH_STATEMENT__INIT;
    statement.sql = stmt->sql;
    statement.n_parameters = stmt->parameter_count;
    statement.parameters = stmt->parameters;
    if (required_changes != DQLITE_CLIENT_ANY_CHANGES) {
        statement.optional_required_changes_case = DQLITE__BATCH_STATEMENT__OPTIONAL_REQUIRED_CHANGES_REQUIRED_CHANGES;
        statement.required_changes = (uint64_t)required_changes;
    }
    // Encoding and decoding make a deep copy.
    uint8_t *bytes = malloc(dqlite__batch_statement__get_packed_size(&statement) + 1);
    if (!bytes) return dqlc_fail_memory(error);
    status = dqlc_batch_add_packed(batch, bytes, dqlite__batch_statement__pack(&statement, bytes));
    free(bytes);
    return status;
}

// Adds the output in one row of the result.
static int add_output(dqlite_client_batch *batch, Dqlite__Value **row, struct dqlc_budget *budget) {
    dqlite_client *client = batch->client;
    if (batch->output_count == batch->count || row[CHANGES]->kind_case != DQLITE__VALUE__KIND_INTEGER ||
        row[ROWID]->kind_case != DQLITE__VALUE__KIND_INTEGER) {
        return dqlc_reject(client, "the result of a batch does not match its statements");
    }
    struct output *output = &batch->outputs[batch->output_count++];
    *output = (struct output){row[CHANGES]->integer, row[ROWID]->integer, NULL};
    if (row[ROWS]->kind_case != DQLITE__VALUE__KIND_BLOB) return DQLITE_CLIENT_OK;
    output->rows = dqlc_rows_decode(row[ROWS]->blob.data, row[ROWS]->blob.len, budget);
    if (output->rows) return dqlc_check_rows(client, output->rows, output->rows->n_columns);
    // Further parts may be on their way.
    dqlc_disconnect(client);
    dqlc_fail(&client->error, DQLITE_CLIENT_TOO_BIG, "cannot decode the rows of the batch in 256 MiB of memory");
    if (!client->transaction.session) client->error.outcome = DQLITE_CLIENT_COMMITTED;
    return client->error.code;
}

// Reads the result whose first part has arrived.
static int receive_outputs(dqlite_client_batch *batch, Dqlite__Response *part) {
    for (struct dqlc_budget budget = {.bytes = MAXIMUM_ROWS};;) {
        const Dqlite__RowsResponse *rows = part->rows;
        int status = dqlc_check_rows(batch->client, rows, COLUMNS);
        for (size_t start = 0; status == DQLITE_CLIENT_OK && start < rows->n_values; start += COLUMNS) {
            status = add_output(batch, rows->values + start, &budget);
        }
        bool continues = rows->more;
        dqlc_response_free(part);
        if (status == DQLITE_CLIENT_OK && continues) status = dqlc_receive(batch->client, &part);
        if (status != DQLITE_CLIENT_OK) return status;
        if (continues) continue;
        return batch->output_count == batch->count ? status : dqlc_reject(batch->client, "a batch lacks results");
    }
}

// Returns whether the batch is safe to repeat even after a part of its result has arrived.
static bool only_reads(const dqlite_client_batch *batch) {
    if (batch->client->transaction.session || batch->client->local_lag >= 0) return false;
    for (size_t index = 0; index < batch->count; index++) {
        if (!dqlc_sql_scan(batch->statements[index]->sql).only_reads) return false;
    }
    return true;
}

// Sets `*is_cut_off` if a failover has ended the result of a batch that only reads.
static int run_once(dqlite_client_batch *batch, struct dqlc_reads reads, bool *is_cut_off) {
    dqlite_client *client = batch->client;
    forget_outputs(batch);
    if (!(batch->outputs = calloc(batch->count + 1, sizeof *batch->outputs))) return dqlc_fail_memory(&client->error);
    Dqlite__AtomicBatchRequest atomic = DQLITE__ATOMIC_BATCH_REQUEST__INIT;
    Dqlite__OptimisticBatchRequest optimistic = DQLITE__OPTIMISTIC_BATCH_REQUEST__INIT;
    atomic.n_statements = optimistic.n_statements = batch->count;
    atomic.statements = optimistic.statements = batch->statements;
    optimistic.n_reads = reads.count;
    optimistic.reads = reads.items;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    if (reads.count == 0) {
        request.body_case = DQLITE__REQUEST__BODY_ATOMIC_BATCH;
        request.atomic_batch = &atomic;
    } else {
        request.body_case = DQLITE__REQUEST__BODY_OPTIMISTIC_BATCH;
        request.optimistic_batch = &optimistic;
    }
    struct dqlc_sql_traits traits = {.only_reads = only_reads(batch)};
    Dqlite__Response *part;
    int status = dqlc_run(client, &request, traits, DQLITE__RESPONSE__BODY_ROWS, &part);
    if (status == DQLITE_CLIENT_OK) {
        status = receive_outputs(batch, part);
        *is_cut_off = status != DQLITE_CLIENT_OK && traits.only_reads && dqlite_client_error_is_temporary(client);
    }
    if (status == DQLITE_CLIENT_OK) return status;
    forget_outputs(batch);
    if (client->error.failed_statement <= batch->count)
        batch->failed_statement = (int)client->error.failed_statement - 1;
    return status;
}

int dqlc_batch_run(dqlite_client_batch *batch, struct dqlc_reads reads) {
    dqlite_client *client = batch->client;
    for (int64_t deadline = client->call.deadline, backoff = 0;;) {
        bool is_cut_off = false;
        int status = run_once(batch, reads, &is_cut_off);
        if (!is_cut_off) return status;
        client->call = (struct dqlc_call){.deadline = deadline};
        if (!dqlc_back_off(client, &backoff)) return dqlc_give_up(client);
    }
}

int dqlite_client_batch_run(dqlite_client_batch *batch) {
    forget_outputs(batch);
    int status = dqlc_enter(batch->client);
    return status == DQLITE_CLIENT_OK ? dqlc_batch_run(batch, (struct dqlc_reads){0}) : status;
}

int dqlite_client_batch_failed_statement(const dqlite_client_batch *batch) {
    return batch->failed_statement;
}

static const struct output *output_of(const dqlite_client_batch *batch, int index) {
    static const struct output none = {0};
    return index >= 0 && (size_t)index < batch->output_count ? &batch->outputs[index] : &none;
}

int64_t dqlite_client_batch_changes(const dqlite_client_batch *batch, int index) {
    return output_of(batch, index)->changes;
}

int64_t dqlite_client_batch_last_insert_rowid(const dqlite_client_batch *batch, int index) {
    return output_of(batch, index)->last_insert_rowid;
}

int64_t dqlite_client_batch_row_count(const dqlite_client_batch *batch, int index) {
    const Dqlite__RowsResponse *rows = output_of(batch, index)->rows;
    return rows && rows->n_columns > 0 ? (int64_t)(rows->n_values / rows->n_columns) : 0;
}

const dqlite_client_stmt *dqlc_batch_columns(dqlite_client_batch *batch, int index) {
    Dqlite__RowsResponse *rows = batch->part.rows = output_of(batch, index)->rows;
    batch->row = (dqlite_client_stmt){0};
    if (rows) batch->row = (dqlite_client_stmt){.column_count = rows->n_columns, .columns = rows->columns};
    return &batch->row;
}

const dqlite_client_stmt *dqlite_client_batch_row(dqlite_client_batch *batch, int index, int64_t row) {
    if (row < 0 || row >= dqlite_client_batch_row_count(batch, index)) return NULL;
    dqlc_batch_columns(batch, index);
    batch->row.part = &batch->part;
    batch->row.position = (size_t)row * batch->row.column_count;
    return &batch->row;
}
