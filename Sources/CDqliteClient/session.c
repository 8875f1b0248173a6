// The one session that a client keeps (rule 74).
//
// The node says after each statement whether a transaction is open, and reports what the session holds (contents.c).
// The client replaces a session that the program has used only if the new one gets all of that.
//
// Unless the program has asked for the session, foreign keys are on again after each call. A dump turns them off and
// never on, and the program's later writes must not go unchecked because of that.
#include "internal.h"

static bool is_requested(const dqlite_client *client) {
    return client->options[DQLITE_CLIENT_SESSION] != 0;
}

static bool renews_itself(const dqlite_client *client) {
    return client->renewal.setup || !is_requested(client);
}

bool dqlc_uses_session(const dqlite_client *client) {
    return !client->transaction.is_snapshot && client->local_lag < 0;
}

bool dqlc_acts_like_sqlite(const dqlite_client *client) {
    return is_requested(client) && dqlc_uses_session(client);
}

const char *dqlc_tie_to_session(const dqlite_client *client) {
    if (is_requested(client)) return "DQLITE_CLIENT_SESSION is set; use another client";
    if (!dqlc_may_change_results(client)) return NULL;
    return "it has settings or TEMP objects; undo them, call dqlite_client_reset_session(), or use another client";
}

static void take_new_session(dqlite_client *client) {
    dqlc_close_session(client, client->session);
    client->session = ++client->last_session_id;
    client->renewal.state.version = 0;
    client->renewal.needs_keys = false;
}

int dqlc_replace_session(dqlite_client *client) {
    if (client->callback.depth > 0) return dqlc_fail_in_callback(&client->error, "replace the session");
    if (client->transaction.session) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a transaction is open; commit it or roll it back");
    }
    if (client->local_lag >= 0) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a client for local reads cannot keep a session");
    }
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    take_new_session(client);
    client->renewal.contents = client->renewal.of_setup = (struct dqlc_contents){0};
    client->has_used_session = client->renewal.misses_cleanup = false;
    return status;
}

int dqlite_client_set_session_setup(dqlite_client *client, const char *setup) {
    if (dqlc_sql_scan(setup).has_parameters) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "the setup of a session cannot have a parameter");
    }
    char *copy = strdup(setup);
    int status = copy ? dqlc_replace_session(client) : dqlc_fail_memory(&client->error);
    free(status == DQLITE_CLIENT_OK ? client->renewal.setup : copy);
    if (status != DQLITE_CLIENT_OK) return status;
    client->renewal.setup = copy;
    client->options[DQLITE_CLIENT_SESSION] = 1;
    return status;
}

int dqlite_client_reset_session(dqlite_client *client) {
    if (client->callback.depth == 0) dqlite_client_rollback(client);
    return dqlc_replace_session(client);
}

bool dqlc_has_left_session(const dqlite_client *client) {
    return client->has_used_session && dqlc_uses_session(client) &&
           (!client->link || client->link->session != client->session);
}

bool dqlc_has_lost_session(const dqlite_client *client) {
    return dqlc_has_left_session(client) && (!renews_itself(client) || dqlc_holds_more(client));
}

// Each connection on a node has its own counter, so a program could otherwise miss the commits around a failover.
void dqlc_continue_data_version(dqlite_client *client, Dqlite__Value *value) {
    if (value->kind_case != DQLITE__VALUE__KIND_INTEGER) return;
    value->integer = client->renewal.data_version = client->renewal.data_version_base + (uint32_t)value->integer;
}

static int run_first(dqlite_client *client, const char *sql) {
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = (char *)sql;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = client->session;
    request.wants_end = request.wants_session_state = true;
    request.body_case = DQLITE__REQUEST__BODY_EXEC_SQL;
    request.exec_sql = &exec;
    return dqlc_run_first(client, &request, DQLITE__RESPONSE__BODY_RESULT);
}

static int run_setup(dqlite_client *client) {
    const char *setup = client->renewal.setup;
    int status = setup && *setup ? run_first(client, setup) : DQLITE_CLIENT_OK;
    if (status != DQLITE_CLIENT_OK) {
        dqlc_add_advice(&client->error, "; this happened in the setup of the session");
    } else if (client->transaction.session) {
        status =
            dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "the setup of the session has left a transaction open");
    }
    return status;
}

static int set_up(dqlite_client *client) {
    struct dqlc_renewal *renewal = &client->renewal, earlier = *renewal;
    bool is_renewal = client->has_used_session;
    renewal->state = (Dqlite__SessionState)DQLITE__SESSION_STATE__INIT;
    renewal->contents = (struct dqlc_contents){0};
    int status = run_setup(client);
    if (status == DQLITE_CLIENT_OK && is_renewal) status = dqlc_resume(client, earlier.state, &earlier.contents);
    if (status == DQLITE_CLIENT_OK) {
        renewal->of_setup = renewal->contents;
        renewal->needs_keys = false;
        if (renewal->data_version) renewal->data_version_base = renewal->data_version + 1;
        if (!is_renewal) return status;
        earlier.state.version = renewal->state.version;
        renewal->state = earlier.state;
        renewal->contents.count = earlier.contents.count;
        memcpy(renewal->contents.settings, earlier.contents.settings, sizeof earlier.contents.settings);
        return status;
    }
    // The next attempt must not find a part of the setup.
    *renewal = earlier;
    dqlc_end_transaction(client);
    if (client->link) take_new_session(client);
    return status;
}

int dqlc_open_session(dqlite_client *client) {
    struct dqlc_renewal *renewal = &client->renewal;
    if (client->link->session == client->session) {
        if (renewal->needs_keys && !client->transaction.session) {
            int status = run_first(client, "PRAGMA foreign_keys = ON; PRAGMA writable_schema = OFF");
            if (status != DQLITE_CLIENT_OK) return status;
            renewal->needs_keys = false;
        }
        return renewal->needs_counts ? dqlc_resume(client, renewal->state, NULL) : DQLITE_CLIENT_OK;
    }
    int status = set_up(client);
    if (status != DQLITE_CLIENT_OK) return status;
    client->link->session = client->session;
    renewal->needs_counts = false;
    // The program's first call begins after the setup.
    dqlc_save_counts(client);
    return status;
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

int dqlc_enter_session(dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits) {
    const struct dqlc_transaction *transaction = &client->transaction;
    if (!is_requested(client) && !transaction->session) {
        if (traits.turns_keys_off && !traits.is_script) {
            return dqlc_fail(
                &client->error, DQLITE_CLIENT_MISUSE,
                "PRAGMA foreign_keys would end with this call; put it into one script or transaction with the "
                "statements that need it, or set DQLITE_CLIENT_SESSION");
        }
        // Unlike one that has had a setting, a new session can use the node's shared connections.
        const struct dqlc_renewal *renewal = &client->renewal;
        bool has_shown_data_version = renewal->data_version > renewal->data_version_base;
        if (renewal->state.version && !renewal->contents.count && !dqlc_holds_more(client) && !has_shown_data_version)
            take_new_session(client);
    }
    request->wants_end = request->wants_session_state = true;
    // The client has begun such a transaction itself, and no statement may follow its end.
    bool is_own = transaction->session && (client->callback.depth > 0 || !is_requested(client));
    // This field would reject the statements that follow a COMMIT. Without it, the node reports a lost transaction only
    // once, so it has to guard the requests after that.
    request->in_transaction =
        is_own || (transaction->session && (transaction->is_rolled_back || transaction->misses_end));
    // In other transactions, the text does not tell whether a statement such as RELEASE commits. But a batch cannot.
    bool is_in_savepoint = transaction->session && request->body_case == DQLITE__REQUEST__BODY_ATOMIC_BATCH;
    client->call.may_commit = is_own ? traits.may_commit : !client->call.is_idempotent && !is_in_savepoint;
    request->sends_heartbeats = client->options[DQLITE_CLIENT_HEARTBEATS] != 0;
    return request->sends_heartbeats ? dqlc_heartbeats_start(client) : DQLITE_CLIENT_OK;
}

int dqlc_leave_session(dqlite_client *client, const Dqlite__Request *request, int status) {
    bool has_run = status == DQLITE_CLIENT_OK || client->error.outcome != DQLITE_CLIENT_NOT_COMMITTED;
    // Even a call that fails can change a setting, such as busy_timeout.
    if (has_run || client->transaction.session || (client->link && client->link->session == client->session))
        client->has_used_session = true;
    if (client->link && !client->transaction.session) client->link->needs_heartbeats = false;
    // A script has committed, and has begun another transaction. The loss of that one must not undo the first's counts.
    if (client->call.has_end && client->call.has_committed && client->call.is_in_transaction) dqlc_save_counts(client);
    if (status == DQLITE_CLIENT_TRANSACTION_ENDED && client->transaction.session && !client->callback.is_active) {
        dqlc_add_advice(&client->error, "; call dqlite_client_rollback()");
    }
    // After a lost COMMIT, or "COMMIT; mistake", a later error must not say that the transaction was not committed.
    if (status != DQLITE_CLIENT_OK && has_run &&
        dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_LOST)
        client->transaction.is_in_doubt = true;
    if (!dqlc_has_left_session(client)) return status;
    if (has_run && !client->call.has_end) dqlc_note_lost_report(client, request);
    if (status == DQLITE_CLIENT_OK) {
        // The response is a receipt, so the request has committed. The next call reports or replaces the session.
        if (!client->call.has_end) dqlc_end_transaction(client);
        return status;
    }
    struct dqlc_error cause = client->error;
    return dqlc_has_lost_session(client) && dqlc_is_about_leader(&cause) ? dqlc_fail_session(client, &cause) : status;
}
