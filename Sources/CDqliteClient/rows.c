// Reads a result, one part at a time.
#include "internal.h"

void dqlc_free_columns(dqlite_client_stmt *stmt) {
    for (size_t index = 0; index < stmt->column_count; index++) free(stmt->columns[index].data);
    free(stmt->columns);
    stmt->columns = NULL;
    stmt->column_count = 0;
}

// Ends the result, and returns `status`.
static int end(dqlite_client_stmt *stmt, int status) {
    dqlc_response_free(stmt->part);
    stmt->part = NULL;
    stmt->client->reader = NULL;
    return status;
}

// Makes the first row of a new part the current row.
static int check_part(dqlite_client_stmt *stmt) {
    const Dqlite__RowsResponse *rows = stmt->part->rows;
    stmt->position = 0;
    if (stmt->column_count == 0 ? rows->n_values > 0 : rows->n_values % stmt->column_count != 0) {
        return dqlc_reject(stmt->client, "a part of a result ends inside a row");
    }
    for (size_t index = 0; index < rows->n_values; index++) {
        const Dqlite__Value *value = rows->values[index];
        bool is_unknown = value->kind_case == DQLITE__VALUE__KIND__NOT_SET && value->base.n_unknown_fields > 0;
        if (is_unknown || value->kind_case > DQLITE__VALUE__KIND_NULL) {
            return dqlc_reject(stmt->client, "a result contains a value of an unknown type");
        }
    }
    return DQLITE_CLIENT_OK;
}

static int start(dqlite_client_stmt *stmt) {
    dqlc_free_columns(stmt);
    Dqlite__QuerySQLRequest query = DQLITE__QUERY_SQLREQUEST__INIT;
    query.sql = stmt->sql;
    query.n_parameters = stmt->parameter_count;
    query.parameters = stmt->parameters;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_QUERY_SQL;
    request.query_sql = &query;
    int status = dqlc_run(stmt->client, &request, stmt->traits, DQLITE__RESPONSE__BODY_ROWS, &stmt->part);
    if (status != DQLITE_CLIENT_OK) return status;
    // Only the first part contains the names, so take them out of it.
    Dqlite__RowsResponse *rows = stmt->part->rows;
    stmt->column_count = rows->n_columns;
    stmt->columns = rows->columns;
    rows->n_columns = 0;
    rows->columns = NULL;
    stmt->client->reader = stmt;
    return check_part(stmt);
}

static int next_part(dqlite_client_stmt *stmt) {
    dqlc_response_free(stmt->part);
    stmt->part = NULL;
    int status = dqlc_receive(stmt->client, &stmt->part);
    return status == DQLITE_CLIENT_OK ? check_part(stmt) : status;
}

static void restart_deadline(dqlite_client *client) {
    client->call.deadline = dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS];
}

int dqlite_client_step(dqlite_client_stmt *stmt) {
    dqlite_client *client = stmt->client;
    int status = DQLITE_CLIENT_OK;
    if (client->reader != stmt) {
        status = dqlc_enter_statement(stmt);
        if (status != DQLITE_CLIENT_OK) return status;
        status = start(stmt);
    } else if (!client->is_open) {
        return end(stmt, dqlc_enter(client));
    } else {
        stmt->position += stmt->column_count;
        // Skip the buffered rows after an interrupt. Waiting for the next part then cancels the request.
        if (stmt->part->rows->more && atomic_load(&client->is_interrupted)) stmt->position = stmt->part->rows->n_values;
        if (stmt->position == stmt->part->rows->n_values) restart_deadline(client);
    }
    while (status == DQLITE_CLIENT_OK && stmt->position == stmt->part->rows->n_values) {
        status = stmt->part->rows->more ? next_part(stmt) : DQLITE_CLIENT_DONE;
    }
    return status == DQLITE_CLIENT_OK ? DQLITE_CLIENT_ROW : end(stmt, status);
}

int dqlite_client_reset(dqlite_client_stmt *stmt) {
    dqlite_client *client = stmt->client;
    if (client->reader != stmt) return DQLITE_CLIENT_OK;
    if (!stmt->part->rows->more || !client->is_open) return end(stmt, DQLITE_CLIENT_OK);
    restart_deadline(client);
    // Interrupting a write would roll back its transaction.
    if (stmt->traits.only_reads) dqlc_cancel(client, DQLITE_CLIENT_INTERRUPTED);
    int status = DQLITE_CLIENT_OK;
    while (status == DQLITE_CLIENT_OK && stmt->part->rows->more) status = next_part(stmt);
    // However a read ends, the program has what it asked for. If a transaction was lost, its next call fails.
    return end(stmt, stmt->traits.only_reads ? DQLITE_CLIENT_OK : status);
}

void dqlc_reset_quietly(dqlite_client_stmt *stmt) {
    struct dqlc_error error = stmt->client->error;
    dqlite_client_reset(stmt);
    stmt->client->error = error;
}

int dqlite_client_column_count(const dqlite_client_stmt *stmt) {
    return (int)stmt->column_count;
}

static const char *string_of(const ProtobufCBinaryData *bytes) {
    return bytes->len > 0 ? (const char *)bytes->data : "";
}

const char *dqlite_client_column_name(const dqlite_client_stmt *stmt, int column) {
    return column >= 0 && (size_t)column < stmt->column_count ? string_of(&stmt->columns[column]) : NULL;
}

static const Dqlite__Value *value_of(const dqlite_client_stmt *stmt, int column) {
    static const Dqlite__Value null = DQLITE__VALUE__INIT;
    if (!stmt->part || column < 0 || (size_t)column >= stmt->column_count) return &null;
    return stmt->part->rows->values[stmt->position + (size_t)column];
}

int dqlite_client_column_type(const dqlite_client_stmt *stmt, int column) {
    // The protocol also numbers the types as SQLite does.
    Dqlite__Value__KindCase kind = value_of(stmt, column)->kind_case;
    return kind == DQLITE__VALUE__KIND__NOT_SET ? DQLITE_CLIENT_NULL : (int)kind;
}

int64_t dqlite_client_column_int64(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    if (value->kind_case == DQLITE__VALUE__KIND_INTEGER) return value->integer;
    if (value->kind_case != DQLITE__VALUE__KIND_REAL) return 0;
    if (value->real > -0x1p63 && value->real < 0x1p63) return (int64_t)value->real;
    return value->real > 0 ? INT64_MAX : value->real < 0 ? INT64_MIN : 0;
}

double dqlite_client_column_double(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    if (value->kind_case == DQLITE__VALUE__KIND_INTEGER) return (double)value->integer;
    return value->kind_case == DQLITE__VALUE__KIND_REAL ? value->real : 0;
}

static const ProtobufCBinaryData *bytes_of(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    if (value->kind_case == DQLITE__VALUE__KIND_TEXT) return &value->text;
    return value->kind_case == DQLITE__VALUE__KIND_BLOB ? &value->blob : NULL;
}

const char *dqlite_client_column_text(const dqlite_client_stmt *stmt, int column) {
    const ProtobufCBinaryData *bytes = bytes_of(stmt, column);
    return bytes ? string_of(bytes) : NULL;
}

const void *dqlite_client_column_blob(const dqlite_client_stmt *stmt, int column) {
    return dqlite_client_column_text(stmt, column);
}

int64_t dqlite_client_column_size(const dqlite_client_stmt *stmt, int column) {
    const ProtobufCBinaryData *bytes = bytes_of(stmt, column);
    return bytes ? (int64_t)bytes->len : 0;
}
