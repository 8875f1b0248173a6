// Transactions. Each has a session of its own, so that it leaves no state behind.
#include "internal.h"

static int run(dqlite_client *client, uint64_t session_id, const char *sql, struct dqlc_sql_traits traits) {
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = (char *)sql;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = session_id;
    request.body_case = DQLITE__REQUEST__BODY_EXEC_SQL;
    request.exec_sql = &exec;
    Dqlite__Response *response;
    int status = dqlc_run(client, &request, traits, DQLITE__RESPONSE__BODY_RESULT, &response);
    if (status == DQLITE_CLIENT_OK) dqlc_response_free(response);
    return status;
}

void dqlc_close_session(dqlite_client *client, uint64_t session_id) {
    Dqlite__CloseSessionRequest close = DQLITE__CLOSE_SESSION_REQUEST__INIT;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = session_id;
    request.body_case = DQLITE__REQUEST__BODY_CLOSE_SESSION;
    request.close_session = &close;
    dqlc_notify(client, &request);
}

// Closing the session also rolls back a transaction that SQLite has kept open after a failed COMMIT.
static void end(dqlite_client *client) {
    dqlc_close_session(client, client->transaction);
    client->transaction = 0;
    client->is_in_doubt = false;
}

int dqlite_client_begin(dqlite_client *client, int mode) {
    if (mode != DQLITE_CLIENT_IMMEDIATE && mode != DQLITE_CLIENT_DEFERRED) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "unknown mode %d for a transaction", mode);
    }
    if (client->transaction) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a transaction is open; commit it or roll it back");
    }
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    uint64_t session_id = ++client->last_session_id;
    const char *sql = mode == DQLITE_CLIENT_IMMEDIATE ? "BEGIN IMMEDIATE" : "BEGIN DEFERRED";
    status = run(client, session_id, sql, (struct dqlc_sql_traits){.only_reads = true});
    client->transaction = session_id;
    if (status != DQLITE_CLIENT_OK) end(client);
    return status;
}

int dqlite_client_commit(dqlite_client *client) {
    if (!client->transaction) return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "no transaction is open");
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    struct dqlc_sql_traits traits = {.may_commit = true, .ends_transaction = true};
    status = run(client, client->transaction, "COMMIT", traits);
    end(client);
    return status;
}

void dqlite_client_rollback(dqlite_client *client) {
    if (!client->transaction) return;
    struct dqlc_error error = client->error;
    int64_t deadline = dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS];
    if (client->reader) dqlite_client_reset(client->reader);
    // Wait for the node, so that the write lock is free when this function returns.
    if (dqlc_enter(client) == DQLITE_CLIENT_OK) {
        client->call.deadline = deadline;
        int status = run(client, client->transaction, "ROLLBACK", (struct dqlc_sql_traits){0});
        if (status != DQLITE_CLIENT_OK && status != DQLITE_CLIENT_TRANSACTION_ENDED) dqlc_disconnect(client);
    }
    end(client);
    client->error = error;
}
