// The one session that a client keeps with DQLITE_CLIENT_SESSION (rule 74).
//
// The node says after each statement whether a transaction is open. The client cannot tell whether the session has
// settings, so it never replaces a session that the program has used.
#include "internal.h"

int dqlc_replace_session(dqlite_client *client, bool keeps_session) {
    if (client->transaction) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a transaction is open; commit it or roll it back");
    }
    if (client->local_lag >= 0) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a client for local reads cannot keep a session");
    }
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    if (client->session) dqlc_close_session(client, client->session);
    client->session = keeps_session ? ++client->last_session_id : 0;
    client->has_used_session = false;
    return status;
}

int dqlite_client_reset_session(dqlite_client *client) {
    if (!client->session) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "the client has no session; set DQLITE_CLIENT_SESSION");
    }
    dqlite_client_rollback(client);
    return dqlc_replace_session(client, true);
}

bool dqlc_has_lost_session(const dqlite_client *client) {
    return client->has_used_session && (!client->link || client->link->session != client->session);
}

int dqlc_fail_session(dqlite_client *client, const struct dqlc_error *cause) {
    dqlc_fail(
        &client->error, DQLITE_CLIENT_SESSION_LOST,
        "the session has ended with its transaction, settings, and TEMP objects (%s); call "
        "dqlite_client_reset_session(), and set it up again",
        cause ? cause->message : "its connection is closed");
    if (cause) {
        client->error.outcome = cause->outcome;
        client->error.sqlite_code = cause->sqlite_code;
    }
    return client->error.code;
}

int dqlc_enter_session(dqlite_client *client, Dqlite__Request *request) {
    request->session_id = client->session;
    request->wants_end = true;
    // This field would reject the statements that follow a COMMIT. Without it, the node reports a lost transaction only
    // once, so it has to guard the requests after that.
    request->in_transaction = client->transaction && (client->is_rolled_back || client->misses_end);
    // The text does not tell whether a statement such as RELEASE commits.
    client->call.may_commit = !client->call.is_idempotent;
    client->call.is_script = false;
    request->sends_heartbeats = client->options[DQLITE_CLIENT_HEARTBEATS] != 0;
    return request->sends_heartbeats ? dqlc_heartbeats_start(client) : DQLITE_CLIENT_OK;
}

int dqlc_leave_session(dqlite_client *client, int status) {
    bool has_run = status == DQLITE_CLIENT_OK || client->error.outcome != DQLITE_CLIENT_NOT_COMMITTED;
    // Even a call that fails can change a setting, such as busy_timeout.
    if (has_run || client->transaction || (client->link && client->link->session == client->session))
        client->has_used_session = true;
    if (client->link && !client->transaction) client->link->needs_heartbeats = false;
    if (status == DQLITE_CLIENT_TRANSACTION_ENDED) dqlc_add_advice(&client->error, "; call dqlite_client_rollback()");
    // After a lost COMMIT, or "COMMIT; mistake", a later error must not say that the transaction was not committed.
    if (status != DQLITE_CLIENT_OK && has_run &&
        dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_LOST)
        client->is_in_doubt = true;
    if (!dqlc_has_lost_session(client)) return status;
    if (status == DQLITE_CLIENT_OK) {
        // The response is a receipt, so the request has committed. The next call reports the lost session.
        if (!client->call.has_end) dqlc_end_transaction(client);
        return status;
    }
    struct dqlc_error cause = client->error;
    return dqlc_is_about_leader(&cause) ? dqlc_fail_session(client, &cause) : status;
}
