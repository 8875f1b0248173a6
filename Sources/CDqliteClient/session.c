// The one session that a client keeps (rule 74).
//
// The node says after each statement whether a transaction is open. It also reports a version, which rises with
// everything that a new session would lack. The client replaces a session that the program has used only if the version
// has not risen since its setup, or if the client can account for each rise.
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
    if (!client->renewal.holds_more) return NULL;
    return "it has got settings or TEMP objects; call dqlite_client_reset_session(), or use another client";
}

static bool may_change_results(const char *sql) {
    struct dqlc_settings settings = dqlc_sql_scan(sql ? sql : "").settings;
    return settings.has_needed || settings.has_temporary;
}

bool dqlc_may_change_results(const dqlite_client *client) {
    const struct dqlc_renewal *renewal = &client->renewal;
    return renewal->holds_more || may_change_results(renewal->setup) || may_change_results(renewal->pragmas);
}

static void take_new_session(dqlite_client *client) {
    dqlc_close_session(client, client->session);
    client->session = ++client->last_session_id;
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
    dqlc_forget_pragmas(client);
    client->has_used_session = client->renewal.holds_more = false;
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

static bool holds_only_temporary(const dqlite_client *client) {
    return !is_requested(client) && client->renewal.holds_more && !client->renewal.holds_setting;
}

bool dqlc_holds_more(const dqlite_client *client) {
    bool is_undone = client->transaction.has_begun_empty && !client->transaction.is_in_doubt;
    return client->renewal.holds_more && !(is_undone && holds_only_temporary(client));
}

bool dqlc_has_lost_session(const dqlite_client *client) {
    return dqlc_has_left_session(client) && (!renews_itself(client) || dqlc_holds_more(client));
}

void dqlc_check_temporary(dqlite_client *client) {
    struct dqlc_renewal *renewal = &client->renewal;
    if (!renewal->needs_check || client->transaction.session || renewal->holds_setting) return;
    renewal->needs_check = false;
    bool holds_more = renewal->holds_more, needs_keys = renewal->needs_keys;
    // The query must run in this session, and needs no foreign keys.
    renewal->holds_more = true;
    renewal->needs_keys = false;
    Dqlite__QuerySQLRequest query = DQLITE__QUERY_SQLREQUEST__INIT;
    query.sql = "SELECT 1 FROM temp.sqlite_master LIMIT 1";
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_QUERY_SQL;
    request.query_sql = &query;
    // The program's call has its result, whatever happens to this query.
    struct dqlc_error error = client->error;
    client->call = (struct dqlc_call){
        .deadline = dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS], .ignores_interrupts = true};
    struct dqlc_sql_traits traits = {.only_reads = true};
    Dqlite__Response *response;
    if (dqlc_run(client, &request, traits, DQLITE__RESPONSE__BODY_ROWS, &response) == DQLITE_CLIENT_OK) {
        holds_more = response->rows->n_values > 0 || response->rows->more;
        dqlc_response_free(response);
    }
    renewal->holds_more = holds_more;
    renewal->needs_keys = needs_keys;
    client->error = error;
}

// Returns whether a new session with the setup gets all that the call has added to this one.
static bool carries_over(dqlite_client *client) {
    const struct dqlc_settings *settings = &client->call.settings;
    if (!client->renewal.setup) return false;
    if (settings->is_transient) return true;
    return settings->assignment && dqlc_keep_pragma(client, settings->assignment, settings->assignment_size);
}

static void note_rise(dqlite_client *client, bool has_succeeded) {
    struct dqlc_renewal *renewal = &client->renewal;
    const struct dqlc_settings *settings = &client->call.settings;
    if (is_requested(client)) {
        if (!has_succeeded || !carries_over(client)) renewal->holds_more = true;
        return;
    }
    renewal->needs_keys = true;
    renewal->holds_more |= !settings->are_dispensable;
    renewal->holds_hint |= settings->has_hint;
    renewal->holds_setting |= settings->has_needed;
    renewal->needs_check |= settings->may_drop || (settings->may_hide_temporary && !renewal->holds_more);
}

// Each connection on a node has its own counter, so a program could otherwise miss the commits around a failover.
void dqlc_continue_data_version(dqlite_client *client, Dqlite__Value *value) {
    if (value->kind_case != DQLITE__VALUE__KIND_INTEGER) return;
    value->integer = client->renewal.data_version = client->renewal.data_version_base + (uint32_t)value->integer;
}

void dqlc_note_session(dqlite_client *client, const Dqlite__SessionState *state, bool has_succeeded) {
    struct dqlc_renewal *renewal = &client->renewal;
    if (!state) {
        if (is_requested(client)) renewal->holds_more = true;
        return;
    }
    if (state->version != renewal->state.version) note_rise(client, has_succeeded);
    renewal->state.version = state->version;
    renewal->state.last_insert_rowid = state->last_insert_rowid;
    renewal->state.changes = state->changes;
    renewal->state.total_changes = state->total_changes;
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
    const char *pragmas = client->renewal.pragmas;
    if (status == DQLITE_CLIENT_OK && pragmas && *pragmas) status = run_first(client, pragmas);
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
    int status = run_setup(client);
    if (status == DQLITE_CLIENT_OK && is_renewal) status = dqlc_send_counts(client, &earlier.state);
    if (status == DQLITE_CLIENT_OK) {
        renewal->holds_more = renewal->holds_hint = renewal->holds_setting = false;
        renewal->needs_check = renewal->needs_keys = false;
        if (renewal->data_version) renewal->data_version_base = renewal->data_version + 1;
        earlier.state.version = renewal->state.version;
        if (is_renewal) renewal->state = earlier.state;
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
            // This raises the version too, but leaves nothing that a new session would lack.
            bool holds_more = renewal->holds_more;
            int status = run_first(client, "PRAGMA foreign_keys = ON");
            renewal->holds_more = holds_more;
            if (status != DQLITE_CLIENT_OK) return status;
            renewal->needs_keys = false;
        }
        return renewal->needs_counts ? dqlc_send_counts(client, &renewal->state) : DQLITE_CLIENT_OK;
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
        if (renewal->needs_keys && !renewal->holds_more && !renewal->holds_hint) take_new_session(client);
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

int dqlc_leave_session(dqlite_client *client, int status) {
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
    // Any request but the library's own COMMIT may have changed the session before the connection ended.
    if (has_run && !client->call.has_end && !client->call.ends_transaction) {
        dqlc_note_session(client, NULL, false);
        // The program may continue as if the call had succeeded. Without the node's report, only the SQL can tell.
        client->renewal.holds_more |= client->call.settings.has_needed || client->call.settings.has_temporary;
        client->renewal.holds_setting |= client->call.settings.has_needed;
    }
    if (status == DQLITE_CLIENT_OK) {
        // The response is a receipt, so the request has committed. The next call reports or replaces the session.
        if (!client->call.has_end) dqlc_end_transaction(client);
        return status;
    }
    struct dqlc_error cause = client->error;
    return dqlc_has_lost_session(client) && dqlc_is_about_leader(&cause) ? dqlc_fail_session(client, &cause) : status;
}
