// Transactions. A read-only one is a snapshot with a session of its own, and the others run in the client's session.
#include "internal.h"

#include <unistd.h>

int dqlc_execute(dqlite_client *client, const char *sql, struct dqlc_sql_traits traits) {
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = (char *)sql;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_EXEC_SQL;
    request.exec_sql = &exec;
    Dqlite__Response *response;
    int status = dqlc_run(client, &request, traits, DQLITE__RESPONSE__BODY_RESULT, &response);
    if (status == DQLITE_CLIENT_OK) dqlc_response_free(response);
    return status;
}

// A query that reads nothing finds a node, and gives it the session.
static int open_snapshot(dqlite_client *client, uint64_t session_id) {
    Dqlite__QuerySQLRequest query = DQLITE__QUERY_SQLREQUEST__INIT;
    query.sql = "SELECT 1";
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = session_id;
    request.body_case = DQLITE__REQUEST__BODY_QUERY_SQL;
    request.query_sql = &query;
    client->transaction.is_snapshot = true;
    dqlc_adopt(client);
    // The leader checks the queries of an optimistic transaction later, so the first one can open the snapshot.
    // But only a repetition makes up for a connection that has ended unnoticed.
    if (client->optimistic && client->link && client->callback.is_repeatable) {
        dqlc_save_counts(client);
        return DQLITE_CLIENT_OK;
    }
    Dqlite__Response *response;
    struct dqlc_sql_traits traits = {.only_reads = true};
    int status = dqlc_run(client, &request, traits, DQLITE__RESPONSE__BODY_ROWS, &response);
    if (status == DQLITE_CLIENT_OK) dqlc_response_free(response);
    return status;
}

static int open_transaction(dqlite_client *client, int mode) {
    if (client->local_lag >= 0) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "a client for local reads needs the mode DQLITE_CLIENT_READ_ONLY");
    }
    const char *sql = mode == DQLITE_CLIENT_DEFERRED ? "BEGIN DEFERRED" : "BEGIN IMMEDIATE";
    client->transaction.accepts_early_responses = mode == DQLITE_CLIENT_EARLY_RESPONSES;
    return dqlc_execute(client, sql, (struct dqlc_sql_traits){.only_reads = true, .only_begins = true});
}

void dqlc_close_session(dqlite_client *client, uint64_t session_id) {
    Dqlite__CloseSessionRequest close = DQLITE__CLOSE_SESSION_REQUEST__INIT;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = session_id;
    request.body_case = DQLITE__REQUEST__BODY_CLOSE_SESSION;
    request.close_session = &close;
    dqlc_notify(client, &request);
}

void dqlc_end_transaction(dqlite_client *client) {
    if (!client->transaction.session) return;
    if (client->transaction.is_snapshot) dqlc_close_session(client, client->transaction.session);
    // A later transaction in the same session must not reset these statements.
    for (dqlite_client_stmt *stmt = client->readers; stmt; stmt = stmt->next_reader) stmt->transaction = 0;
    client->error.outcome = dqlite_client_error_outcome(client);
    client->transaction = (struct dqlc_transaction){0};
}

void dqlc_note_cause(dqlite_client *client) {
    if (!client->transaction.session || client->transaction.cause.code) return;
    if (dqlc_may_pass(&client->error) || dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_LOST) {
        client->transaction.cause = client->error;
    }
}

void dqlc_reset_readers(dqlite_client *client) {
    for (dqlite_client_stmt *stmt = client->readers, *next; stmt; stmt = next) {
        next = stmt->next_reader;
        if (stmt->transaction == client->transaction.session) dqlc_reset_quietly(stmt);
    }
}

void dqlc_undo_readers(dqlite_client *client) {
    for (dqlite_client_stmt *stmt = client->readers; stmt; stmt = stmt->next_reader) {
        if (stmt->transaction == client->transaction.session) stmt->is_undone = stmt->shows_changes;
    }
}

int dqlite_client_transaction_state(const dqlite_client *client) {
    if (!client->transaction.session) return DQLITE_CLIENT_NO_TRANSACTION;
    bool is_lost = !client->link || dqlc_has_left_session(client) || client->transaction.is_rolled_back ||
                   client->process != getpid();
    return is_lost ? DQLITE_CLIENT_TRANSACTION_LOST : DQLITE_CLIENT_TRANSACTION_OPEN;
}

int dqlc_begin(dqlite_client *client, int mode) {
    uint64_t snapshot = mode == DQLITE_CLIENT_READ_ONLY ? ++client->last_session_id : 0;
    int status = snapshot ? open_snapshot(client, snapshot) : open_transaction(client, mode);
    client->transaction.session = snapshot ? snapshot : client->session;
    client->transaction.has_begun_with_lock = mode != DQLITE_CLIENT_DEFERRED;
    if (status != DQLITE_CLIENT_OK) dqlc_end_transaction(client);
    return status;
}

int dqlite_client_begin(dqlite_client *client, int mode) {
    if (client->callback.depth > 0) return dqlc_fail_in_callback(&client->error, "begin a transaction");
    if (mode < DQLITE_CLIENT_IMMEDIATE || mode > DQLITE_CLIENT_EARLY_RESPONSES) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "unknown mode %d for a transaction", mode);
    }
    if (client->transaction.session) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a transaction is open; commit it or roll it back");
    }
    const char *tie = mode == DQLITE_CLIENT_READ_ONLY ? dqlc_tie_to_session(client) : NULL;
    if (tie) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE,
            "unlike dqlite_client_read(), DQLITE_CLIENT_READ_ONLY cannot use the session, and %s", tie);
    }
    int status = dqlc_enter(client);
    return status == DQLITE_CLIENT_OK ? dqlc_begin(client, mode) : status;
}

int dqlc_commit(dqlite_client *client) {
    struct dqlc_sql_traits traits = {.may_commit = true, .ends_transaction = true};
    int status = client->transaction.is_snapshot ? DQLITE_CLIENT_OK : dqlc_execute(client, "COMMIT", traits);
    if (status == DQLITE_CLIENT_OK) dqlc_end_transaction(client);
    // As in SQLite, a program with DQLITE_CLIENT_SESSION can correct a deferred foreign key, and commit again.
    if (status != DQLITE_CLIENT_OK && !dqlc_acts_like_sqlite(client)) dqlc_roll_back(client, 0);
    return status;
}

int dqlite_client_commit(dqlite_client *client) {
    if (client->callback.depth > 0) return dqlc_fail_in_callback(&client->error, "commit");
    if (!client->transaction.session) return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "no transaction is open");
    int status = dqlc_enter(client);
    return status == DQLITE_CLIENT_OK ? dqlc_commit(client) : status;
}

void dqlc_roll_back(dqlite_client *client, int64_t deadline) {
    struct dqlc_error error = client->error;
    bool may_be_repeated =
        client->transaction.cause.code && dqlc_may_pass(&client->transaction.cause) && !client->transaction.is_in_doubt;
    if (dqlc_acts_like_sqlite(client)) {
        dqlc_undo_readers(client);
        for (dqlite_client_stmt *stmt = client->readers, *next; stmt; stmt = next) {
            next = stmt->next_reader;
            if (stmt->transaction != client->transaction.session) continue;
            stmt->rolled_back_in = client->session;
            stmt->is_repeated = client->transaction.cause.code != DQLITE_CLIENT_OK;
            // The next step of an undone write must not report its success.
            if (stmt->traits.may_return_rows) dqlc_reset_quietly(stmt);
        }
        // A writer would keep the lock until the last row has arrived. A reader receives as many rows as it can.
        bool may_hold_lock = client->transaction.may_have_written || client->transaction.has_begun_with_lock;
        if (may_hold_lock || dqlc_enter(client) != DQLITE_CLIENT_OK) dqlc_cancel_unread(client);
    } else {
        dqlc_reset_readers(client);
    }
    // A ROLLBACK that times out costs the session.
    int64_t earliest = dqlc_now() + dqlc_patience(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS);
    if (deadline < earliest) deadline = earliest;
    // Wait for the node, so that the write lock is free when this function returns.
    if (!client->transaction.is_snapshot && dqlc_enter(client) == DQLITE_CLIENT_OK) {
        client->call.deadline = deadline;
        // The interrupt of a callback is the reason for this rollback.
        client->call.ignores_interrupts = client->callback.is_active;
        int status = dqlc_execute(client, "ROLLBACK", (struct dqlc_sql_traits){.only_reads = true});
        if (status != DQLITE_CLIENT_OK && status != DQLITE_CLIENT_TRANSACTION_ENDED) dqlc_disconnect(client);
    } else if (!client->transaction.is_snapshot) {
        dqlc_disconnect(client);
    }
    client->error = error;
    dqlc_end_transaction(client);
    if (may_be_repeated) dqlc_restore_counts(client);
}

void dqlite_client_rollback(dqlite_client *client) {
    if (client->callback.depth > 0) {
        // The transaction must not commit what the callback takes for undone.
        if (!client->transaction.cause.code) dqlc_fail_in_callback(&client->transaction.cause, "roll back");
    } else if (client->transaction.session) {
        dqlc_roll_back(client, dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS]);
    }
}
