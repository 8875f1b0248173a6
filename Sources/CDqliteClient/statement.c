// Statements and their parameters.
//
// A statement is its SQL text. The node caches compiled statements by their text, so the client needs no statement IDs,
// which would be lost with each session and each leader.
#include "internal.h"

// SQLite allows 32,766 parameters by default, and 250,000 on Debian.
enum { MAXIMUM_PARAMETERS = 1 << 18 };

static int execute(dqlite_client *client, Dqlite__ExecSQLRequest *exec, struct dqlc_sql_traits traits) {
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_EXEC_SQL;
    request.exec_sql = exec;
    Dqlite__Response *response;
    int status = dqlc_run(client, &request, traits, DQLITE__RESPONSE__BODY_RESULT, &response);
    if (status == DQLITE_CLIENT_OK) {
        dqlc_note_changes(client, (int64_t)response->result->rows_affected, response->result->last_insert_rowid);
        dqlc_response_free(response);
    }
    return status;
}

// Runs the PRAGMAs at the end of a script as a second request. A receipt has a response only if the last statement
// commits, so a failover would otherwise cost the session of each migration that turns the foreign keys on again.
static int execute_in_two(dqlite_client *client, const char *sql, const char *pragmas) {
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = strndup(sql, (size_t)(pragmas - sql));
    int status = exec.sql ? execute(client, &exec, dqlc_sql_scan(exec.sql)) : dqlc_fail_memory(&client->error);
    free(exec.sql);
    if (status != DQLITE_CLIENT_OK) {
        dqlc_note_unsent_sql(client, pragmas);
        return status;
    }
    bool has_committed = !client->call.is_idempotent && (!client->call.has_end || client->call.has_committed);
    // A repetition of the script could find its TEMP rows, or its changes in the open transaction.
    bool has_effects = dqlc_holds_more(client) || client->transaction.session;
    client->call = (struct dqlc_call){.deadline = client->call.deadline};
    exec.sql = (char *)pragmas;
    status = execute(client, &exec, dqlc_sql_scan(pragmas));
    if (status == DQLITE_CLIENT_OK) return status;
    if (has_committed) {
        client->error.outcome = DQLITE_CLIENT_COMMITTED;
    } else if (has_effects && client->error.outcome == DQLITE_CLIENT_NOT_COMMITTED) {
        client->error.outcome = DQLITE_CLIENT_OUTCOME_UNKNOWN;
    }
    return status;
}

int dqlite_client_exec(dqlite_client *client, const char *sql) {
    struct dqlc_sql_traits traits = dqlc_sql_scan(sql);
    if (traits.has_parameters) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "the SQL has a parameter; use dqlite_client_prepare(), and bind it");
    }
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    bool may_renew = client->options[DQLITE_CLIENT_SESSION] && client->renewal.setup && !client->transaction.session;
    if (may_renew && traits.is_script && traits.has_pragma) {
        size_t size;
        const char *pragmas = dqlc_sql_last_pragmas(sql);
        if (*dqlc_sql_first_token(pragmas, &size)) return execute_in_two(client, sql, pragmas);
    }
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = (char *)sql;
    return execute(client, &exec, traits);
}

int dqlc_check_parameters(const dqlite_client_stmt *stmt, struct dqlc_error *error) {
    for (size_t index = 0; index < stmt->parameter_count; index++) {
        if (stmt->parameters[index]) continue;
        return dqlc_fail(error, DQLITE_CLIENT_MISUSE, "parameter %zu is not set; bind it", index + 1);
    }
    return DQLITE_CLIENT_OK;
}

static int check_idle(dqlite_client_stmt *stmt) {
    if (!stmt->part) return DQLITE_CLIENT_OK;
    return dqlc_fail(
        &stmt->client->error, DQLITE_CLIENT_MISUSE,
        "the rows of this statement are still being read; step to their end, or reset the statement");
}

int dqlc_enter_statement(dqlite_client_stmt *stmt) {
    if (stmt->rolled_back_in) dqlc_reset_quietly(stmt);
    int status = check_idle(stmt);
    if (status == DQLITE_CLIENT_OK) status = dqlc_check_parameters(stmt, &stmt->client->error);
    return status == DQLITE_CLIENT_OK ? dqlc_enter(stmt->client) : status;
}

int dqlite_client_execute(dqlite_client_stmt *stmt) {
    int status = dqlc_enter_statement(stmt);
    if (status != DQLITE_CLIENT_OK) return status;
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = stmt->sql;
    exec.n_parameters = stmt->parameter_count;
    exec.parameters = stmt->parameters;
    return execute(stmt->client, &exec, stmt->traits);
}

// Lets the node compile the statement, which needs a session, and releases it again.
static int describe(dqlite_client *client, const char *sql, bool has_pragma, Dqlite__Response **result) {
    Dqlite__PrepareRequest prepare = DQLITE__PREPARE_REQUEST__INIT;
    prepare.sql = (char *)sql;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = ++client->last_session_id;
    request.body_case = DQLITE__REQUEST__BODY_PREPARE;
    request.prepare = &prepare;
    request.wants_declared_types = client->options[DQLITE_CLIENT_DECLARED_TYPES] != 0;
    Dqlite__Response *response;
    // A PRAGMA can take effect while it is prepared.
    struct dqlc_sql_traits traits = {.only_reads = true, .has_pragma = has_pragma};
    int status = dqlc_run(client, &request, traits, DQLITE__RESPONSE__BODY_STATEMENT, &response);
    bool keeps_session = client->transaction.session || dqlc_uses_session(client);
    if (!keeps_session) dqlc_close_session(client, request.session_id);
    if (status != DQLITE_CLIENT_OK) return status;
    *result = response;
    if (keeps_session) {
        Dqlite__FinalizeRequest finalize = DQLITE__FINALIZE_REQUEST__INIT;
        finalize.statement_id = response->statement->statement_id;
        request.in_transaction = false;
        request.body_case = DQLITE__REQUEST__BODY_FINALIZE;
        request.finalize = &finalize;
        dqlc_notify(client, &request);
    }
    if (response->statement->parameter_count <= MAXIMUM_PARAMETERS) return status;
    return dqlc_reject(client, "a statement has too many parameters");
}

int dqlite_client_prepare(dqlite_client *client, const char *sql, dqlite_client_stmt **result) {
    *result = NULL;
    Dqlite__Response *response = NULL;
    struct dqlc_sql_traits traits = dqlc_sql_scan(sql);
    int status = dqlc_enter(client);
    if (status == DQLITE_CLIENT_OK) status = describe(client, sql, traits.has_pragma, &response);
    if (status != DQLITE_CLIENT_OK) dqlc_record_failure(client);
    if (status == DQLITE_CLIENT_OK) {
        status = dqlc_statement_new(client, sql, (size_t)response->statement->parameter_count, result);
    }
    if (status == DQLITE_CLIENT_OK) DQLC_TAKE_COLUMNS(*result, response->statement);
    dqlc_response_free(response);
    return status;
}

int dqlc_statement_new(dqlite_client *client, const char *sql, size_t count, dqlite_client_stmt **result) {
    dqlite_client_stmt *stmt = calloc(1, sizeof *stmt);
    if (!stmt) return dqlc_fail_memory(&client->error);
    stmt->client = client;
    client->references++;
    stmt->sql = strdup(sql);
    stmt->traits = dqlc_sql_scan(sql);
    // For a size of 0, calloc may return NULL.
    stmt->values = calloc(count + 1, sizeof *stmt->values);
    stmt->parameters = calloc(count + 1, sizeof *stmt->parameters);
    stmt->names = calloc(count + 1, sizeof *stmt->names);
    bool has_memory = stmt->sql && stmt->values && stmt->parameters && stmt->names;
    if (has_memory) stmt->parameter_count = count;
    if (!has_memory || dqlc_sql_name_parameters(sql, stmt->names, stmt->parameter_count) < 0) {
        dqlite_client_finalize(stmt);
        return dqlc_fail_memory(&client->error);
    }
    *result = stmt;
    return DQLITE_CLIENT_OK;
}

static void unbind(dqlite_client_stmt *stmt, size_t index) {
    Dqlite__Value *value = &stmt->values[index];
    if (value->kind_case == DQLITE__VALUE__KIND_TEXT) free(value->text.data);
    if (value->kind_case == DQLITE__VALUE__KIND_BLOB) free(value->blob.data);
    *value = (Dqlite__Value)DQLITE__VALUE__INIT;
    stmt->parameters[index] = NULL;
}

void dqlite_client_clear_bindings(dqlite_client_stmt *stmt) {
    for (size_t index = 0; index < stmt->parameter_count; index++) unbind(stmt, index);
}

void dqlite_client_finalize(dqlite_client_stmt *stmt) {
    if (!stmt) return;
    dqlc_reset_quietly(stmt);
    dqlc_free_columns(stmt);
    dqlite_client_clear_bindings(stmt);
    for (size_t index = 0; index < stmt->parameter_count; index++) free(stmt->names[index]);
    dqlc_release(stmt->client);
    free(stmt->names);
    free(stmt->parameters);
    free(stmt->values);
    free(stmt->sql);
    free(stmt);
}

int dqlite_client_parameter_count(const dqlite_client_stmt *stmt) {
    return (int)stmt->parameter_count;
}

int dqlite_client_parameter_index(const dqlite_client_stmt *stmt, const char *name) {
    for (size_t index = 0; index < stmt->parameter_count; index++) {
        if (stmt->names[index] && strcmp(stmt->names[index], name) == 0) return (int)index + 1;
    }
    return 0;
}

const char *dqlite_client_parameter_name(const dqlite_client_stmt *stmt, int index) {
    return index >= 1 && (size_t)index <= stmt->parameter_count ? stmt->names[index - 1] : NULL;
}

// Replaces a parameter with a value of the given kind, and returns the value, or NULL if that is a misuse.
static Dqlite__Value *bind_kind(dqlite_client_stmt *stmt, int index, Dqlite__Value__KindCase kind) {
    if (stmt->rolled_back_in) dqlc_reset_quietly(stmt);
    if (check_idle(stmt) != DQLITE_CLIENT_OK) return NULL;
    if (index < 1 || (size_t)index > stmt->parameter_count) {
        dqlc_fail(
            &stmt->client->error, DQLITE_CLIENT_MISUSE, "there is no parameter %d; the statement has %zu, from 1 on",
            index, stmt->parameter_count);
        return NULL;
    }
    unbind(stmt, (size_t)index - 1);
    stmt->values[index - 1].kind_case = kind;
    return stmt->parameters[index - 1] = &stmt->values[index - 1];
}

int dqlite_client_bind_null(dqlite_client_stmt *stmt, int index) {
    Dqlite__Value *value = bind_kind(stmt, index, DQLITE__VALUE__KIND_NULL);
    if (value) value->null = true;
    return value ? DQLITE_CLIENT_OK : DQLITE_CLIENT_MISUSE;
}

int dqlite_client_bind_int64(dqlite_client_stmt *stmt, int index, int64_t integer) {
    Dqlite__Value *value = bind_kind(stmt, index, DQLITE__VALUE__KIND_INTEGER);
    if (value) value->integer = integer;
    return value ? DQLITE_CLIENT_OK : DQLITE_CLIENT_MISUSE;
}

int dqlite_client_bind_double(dqlite_client_stmt *stmt, int index, double real) {
    Dqlite__Value *value = bind_kind(stmt, index, DQLITE__VALUE__KIND_REAL);
    if (value) value->real = real;
    return value ? DQLITE_CLIENT_OK : DQLITE_CLIENT_MISUSE;
}

static int copy_bytes(ProtobufCBinaryData *copy, const void *bytes, int64_t size, struct dqlc_error *error) {
    if (size < 0 || (size > 0 && !bytes)) {
        return dqlc_fail(error, DQLITE_CLIENT_MISUSE, "a BLOB needs bytes, and a size that is not negative");
    }
    if (size > DQLC_MAXIMUM_ENVELOPE) {
        return dqlc_fail(error, DQLITE_CLIENT_TOO_BIG, "a value of %lld bytes exceeds 64 MiB", (long long)size);
    }
    *copy = (ProtobufCBinaryData){(size_t)size, malloc((size_t)size + 1)};
    if (!copy->data) return dqlc_fail_memory(error);
    if (size > 0) memcpy(copy->data, bytes, (size_t)size);
    return DQLITE_CLIENT_OK;
}

static int
bind_bytes(dqlite_client_stmt *stmt, int index, Dqlite__Value__KindCase kind, const void *bytes, int64_t size) {
    Dqlite__Value *value = bind_kind(stmt, index, kind);
    if (!value) return DQLITE_CLIENT_MISUSE;
    ProtobufCBinaryData *copy = kind == DQLITE__VALUE__KIND_TEXT ? &value->text : &value->blob;
    *copy = (ProtobufCBinaryData){0, NULL};
    int status = copy_bytes(copy, bytes, size, &stmt->client->error);
    // If the program ignores the error, the statement must not run with a wrong value.
    if (status != DQLITE_CLIENT_OK) unbind(stmt, (size_t)index - 1);
    return status;
}

int dqlite_client_bind_text(dqlite_client_stmt *stmt, int index, const char *text, int64_t size) {
    if (!text) return dqlite_client_bind_null(stmt, index);
    return bind_bytes(stmt, index, DQLITE__VALUE__KIND_TEXT, text, size < 0 ? (int64_t)strlen(text) : size);
}

int dqlite_client_bind_blob(dqlite_client_stmt *stmt, int index, const void *bytes, int64_t size) {
    return bind_bytes(stmt, index, DQLITE__VALUE__KIND_BLOB, bytes, size);
}
