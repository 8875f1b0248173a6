// Reads a result, one part at a time.
//
// Only one result arrives at a time. If another call needs the connection, the remaining parts wait in memory.
#include "internal.h"

// The memory for the parts of one result that wait, and the memory that a decoded value needs beside its bytes.
enum { MAXIMUM_UNREAD = 64 << 20, VALUE_OVERHEAD = 96 };

struct dqlc_part {
    Dqlite__Response *response;
    size_t size;
    struct dqlc_part *next;
};

static void free_strings(ProtobufCBinaryData **strings, size_t *count) {
    for (size_t index = 0; index < *count; index++) free((*strings)[index].data);
    free(*strings);
    *strings = NULL;
    *count = 0;
}

void dqlc_free_columns(dqlite_client_stmt *stmt) {
    free_strings(&stmt->columns, &stmt->column_count);
    free_strings(&stmt->types, &stmt->type_count);
}

static Dqlite__Response *take_unread(dqlite_client_stmt *stmt) {
    struct dqlc_part *first = stmt->first_unread;
    Dqlite__Response *response = first->response;
    stmt->first_unread = first->next;
    stmt->unread_size -= first->size;
    free(first);
    return response;
}

// Ends the result, and returns `status`.
static int end(dqlite_client_stmt *stmt, int status) {
    dqlite_client *client = stmt->client;
    dqlc_response_free(stmt->part);
    stmt->part = NULL;
    while (stmt->first_unread) dqlc_response_free(take_unread(stmt));
    free(stmt->failure);
    stmt->failure = NULL;
    stmt->rolled_back_in = 0;
    stmt->is_undone = false;
    if (client->receiver == stmt) client->receiver = NULL;
    dqlite_client_stmt **link = &client->readers;
    while (*link && *link != stmt) link = &(*link)->next_reader;
    if (*link) *link = stmt->next_reader;
    return status;
}

int dqlc_check_rows(dqlite_client *client, const Dqlite__RowsResponse *rows, size_t column_count) {
    if (column_count == 0 ? rows->n_values > 0 : rows->n_values % column_count != 0) {
        return dqlc_reject(client, "a part of a result ends inside a row");
    }
    for (size_t index = 0; index < rows->n_values; index++) {
        const Dqlite__Value *value = rows->values[index];
        bool is_unknown = value->kind_case == DQLITE__VALUE__KIND__NOT_SET && value->base.n_unknown_fields > 0;
        if (is_unknown || value->kind_case > DQLITE__VALUE__KIND_NULL) {
            return dqlc_reject(client, "a result contains a value of an unknown type");
        }
    }
    return DQLITE_CLIENT_OK;
}

// Checks a part that has arrived, and notes whether it is the last one.
static int check_part(dqlite_client_stmt *stmt, Dqlite__RowsResponse *rows) {
    if (!rows->more) dqlc_record_digest(stmt->client, rows);
    stmt->client->receiver = rows->more ? stmt : NULL;
    if (stmt->traits.is_data_version && rows->n_values == 1) dqlc_continue_data_version(stmt->client, rows->values[0]);
    return dqlc_check_rows(stmt->client, rows, stmt->column_count);
}

static int start(dqlite_client_stmt *stmt) {
    dqlite_client *client = stmt->client;
    Dqlite__QuerySQLRequest query = DQLITE__QUERY_SQLREQUEST__INIT;
    query.sql = stmt->sql;
    query.n_parameters = stmt->parameter_count;
    query.parameters = stmt->parameters;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.wants_declared_types = client->options[DQLITE_CLIENT_DECLARED_TYPES] != 0;
    request.body_case = DQLITE__REQUEST__BODY_QUERY_SQL;
    request.query_sql = &query;
    int status = dqlc_record_query(client, &request);
    if (status != DQLITE_CLIENT_OK) return status;
    status = dqlc_run(client, &request, stmt->traits, DQLITE__RESPONSE__BODY_ROWS, &stmt->part);
    if (status != DQLITE_CLIENT_OK) return status;
    // Only the last part has the counts. Those of an earlier statement would mislead.
    if (stmt->traits.changes_rows && !client->call.has_end) dqlc_note_changes(client, -1, 0);
    // Only the first part contains the names and the types, so take them out of it.
    Dqlite__RowsResponse *rows = stmt->part->rows;
    DQLC_TAKE_COLUMNS(stmt, rows);
    stmt->position = 0;
    stmt->transaction = client->transaction.session;
    stmt->depth = client->callback.depth;
    stmt->shows_changes = client->transaction.may_have_written;
    stmt->next_reader = client->readers;
    client->readers = stmt;
    return check_part(stmt, rows);
}

// Receives the next part. `*part` is NULL if none has arrived.
static int receive_part(dqlite_client_stmt *stmt, Dqlite__Response **part) {
    *part = NULL;
    int status = dqlc_receive(stmt->client, part);
    return status == DQLITE_CLIENT_OK ? check_part(stmt, (*part)->rows) : status;
}

static int next_part(dqlite_client_stmt *stmt) {
    dqlc_response_free(stmt->part);
    stmt->part = stmt->first_unread ? take_unread(stmt) : NULL;
    stmt->position = 0;
    if (stmt->part) return DQLITE_CLIENT_OK;
    if (stmt->client->receiver == stmt) return receive_part(stmt, &stmt->part);
    if (!stmt->failure) return dqlc_fail_memory(&stmt->client->error);
    stmt->client->error = *stmt->failure;
    return stmt->failure->code;
}

// Returns the memory of a part.
static size_t size_of(const Dqlite__RowsResponse *rows) {
    return dqlite__rows_response__get_packed_size(rows) + (rows->n_values + 1) * VALUE_OVERHEAD;
}

static void restart_deadline(dqlite_client *client) {
    client->call.deadline = dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS];
}

int dqlc_receive_unread(dqlite_client *client) {
    dqlite_client_stmt *stmt = client->receiver;
    if (!stmt) return DQLITE_CLIENT_OK;
    if (!stmt->failure && !(stmt->failure = malloc(sizeof *stmt->failure))) return dqlc_fail_memory(&client->error);
    while (client->receiver) {
        if (client->keeps_all_unread) {
            restart_deadline(client);
        } else if (stmt->unread_size > MAXIMUM_UNREAD) {
            return dqlc_fail(
                &client->error, DQLITE_CLIENT_TOO_BIG,
                "the unread rows of another statement need more than 64 MiB; step through them, or reset it");
        }
        struct dqlc_part *part = calloc(1, sizeof *part);
        if (!part) return dqlc_fail_memory(&client->error);
        if (receive_part(stmt, &part->response) != DQLITE_CLIENT_OK) {
            // The error belongs to the statement that was read.
            *stmt->failure = client->error;
            client->receiver = NULL;
            dqlc_response_free(part->response);
            free(part);
            if (!client->call.cancellation) break;
            // The new call has used up its time, or is interrupted too.
            client->error.outcome = DQLITE_CLIENT_NOT_COMMITTED;
            return client->error.code;
        }
        stmt->unread_size += part->size = size_of(part->response->rows);
        *(stmt->first_unread ? &stmt->last_unread->next : &stmt->first_unread) = part;
        stmt->last_unread = part;
    }
    return DQLITE_CLIENT_OK;
}

static int fail_rolled_back(struct dqlc_error *error, const char *problem) {
    return dqlc_fail(
        error, DQLITE_CLIENT_TRANSACTION_ENDED,
        "the query cannot continue after the rollback of its transaction, because %s; read all its rows before the "
        "rollback, or reset it",
        problem);
}

void dqlc_cancel_unread(dqlite_client *client) {
    dqlite_client_stmt *stmt = client->receiver;
    if (!stmt) return;
    client->receiver = NULL;
    if (!stmt->failure) stmt->failure = malloc(sizeof *stmt->failure);
    if (stmt->failure) fail_rolled_back(stmt->failure, "it was still running");
    restart_deadline(client);
    dqlc_cancel(client, DQLITE_CLIENT_INTERRUPTED);
    // This drops all further parts, so it returns none.
    Dqlite__Response *none;
    dqlc_receive(client, &none);
}

// Fails unless the statement may return the next row of its result. Resets it if it has to start again instead.
static int check_reader(dqlite_client_stmt *stmt) {
    dqlite_client *client = stmt->client;
    uint64_t session = stmt->rolled_back_in;
    stmt->rolled_back_in = 0;
    // A program that repeats its transaction must not get the rows of the last attempt.
    if (session && (client->session != session || (client->transaction.session && stmt->is_repeated))) {
        dqlc_reset_quietly(stmt);
        return DQLITE_CLIENT_OK;
    }
    if (client->callback.depth > 0 && client->callback.is_repeatable && stmt->depth == 0) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE,
            "the statement has started outside the callback, so a second run would miss rows; reset it first");
    }
    if (stmt->is_undone) return end(stmt, fail_rolled_back(&client->error, "its rows may show undone changes"));
    return DQLITE_CLIENT_OK;
}

int dqlite_client_step(dqlite_client_stmt *stmt) {
    dqlite_client *client = stmt->client;
    int status = stmt->part ? check_reader(stmt) : DQLITE_CLIENT_OK;
    if (status != DQLITE_CLIENT_OK) return status;
    if (stmt->traits.changes_rows && !stmt->traits.may_return_rows) {
        // Unlike a query, this request has a time limit, by which the node recognizes an overload.
        status = dqlite_client_execute(stmt);
        return status == DQLITE_CLIENT_OK ? DQLITE_CLIENT_DONE : status;
    } else if (!stmt->part) {
        status = dqlc_enter_statement(stmt);
        if (status != DQLITE_CLIENT_OK) return status;
        status = start(stmt);
    } else if (!client->is_open) {
        return end(stmt, dqlc_enter(client));
    } else {
        stmt->position += stmt->column_count;
        // Skip the buffered rows after an interrupt. Waiting for the next part then cancels the request.
        if (client->receiver == stmt && dqlc_is_interrupted(client)) {
            while (stmt->first_unread) dqlc_response_free(take_unread(stmt));
            stmt->position = stmt->part->rows->n_values;
        }
        if (stmt->position == stmt->part->rows->n_values) restart_deadline(client);
    }
    while (status == DQLITE_CLIENT_OK && stmt->position == stmt->part->rows->n_values) {
        status = stmt->part->rows->more ? next_part(stmt) : DQLITE_CLIENT_DONE;
    }
    return status == DQLITE_CLIENT_OK ? DQLITE_CLIENT_ROW : end(stmt, status);
}

int dqlite_client_reset(dqlite_client_stmt *stmt) {
    dqlite_client *client = stmt->client;
    if (!stmt->part || !client->is_open) return end(stmt, DQLITE_CLIENT_OK);
    if (client->receiver == stmt) {
        restart_deadline(client);
        // Interrupting a write would roll back its transaction.
        if (stmt->traits.only_reads) dqlc_cancel(client, DQLITE_CLIENT_INTERRUPTED);
    }
    int status = DQLITE_CLIENT_OK;
    while (status == DQLITE_CLIENT_OK && stmt->part->rows->more) status = next_part(stmt);
    // However a read ends, the program has what it asked for. If a transaction was lost, its next call fails.
    return end(stmt, stmt->traits.only_reads || stmt->rolled_back_in ? DQLITE_CLIENT_OK : status);
}

void dqlc_reset_quietly(dqlite_client_stmt *stmt) {
    struct dqlc_error error = stmt->client->error;
    dqlite_client_reset(stmt);
    stmt->client->error = error;
}
