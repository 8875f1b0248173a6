// Runs a request on the leader, and repeats it while that is safe.
//
// Tests/ClientScenarios checks that this client and DqliteClient in Swift follow the same rules.
#include "internal.h"

// See "Failures" in docs/protocol.md.
enum { BUSY_SNAPSHOT = 517, NO_RECEIPT = 1100 };
// The age in milliseconds at which the client asks for a newer applied index before a write.
enum { MAXIMUM_INDEX_AGE = 10000 };

// Where an exactly-once write was sent.
struct origin {
    uint64_t cluster;
    // The index of an entry that was committed before.
    uint64_t floor;
};

static bool may_repeat(const dqlite_client *client) {
    const struct dqlc_error *error = &client->error;
    // The transaction has ended with its leader, so only the program can run it again.
    if (client->transaction.session || client->call.cancellation || error->is_mismatch || error->is_overload)
        return false;
    // With DQLITE_CLIENT_SESSION, the program chooses with PRAGMA busy_timeout how long it waits for the write lock.
    bool waits_for_lock = (error->sqlite_code & 0xff) == DQLC_BUSY && !dqlc_acts_like_sqlite(client);
    if (!dqlc_is_about_leader(error) && !waits_for_lock) return false;
    return client->call.is_idempotent || error->outcome == DQLITE_CLIENT_NOT_COMMITTED;
}

// Returns whether a leader may know more about a write than the client's error says.
static bool is_resolvable(const dqlite_client *client) {
    const struct dqlc_error *error = &client->error;
    if (client->call.cancellation || client->transaction.is_in_doubt) return false;
    // The request has changed only the session, which would end if the client asked.
    if (client->link && client->call.has_end && !client->call.has_committed) return false;
    // A node that stops interrupts the rows of a committed write.
    return error->outcome == DQLITE_CLIENT_OUTCOME_UNKNOWN ||
           (error->outcome == DQLITE_CLIENT_COMMITTED && error->sqlite_code == DQLC_INTERRUPT);
}

bool dqlc_back_off(dqlite_client *client, int64_t *backoff) {
    int64_t until = dqlc_now() + dqlc_backoff(client, backoff);
    if (until >= client->call.deadline) return false;
    while (dqlc_now() < until && !dqlc_is_interrupted(client)) {
        struct pollfd wake;
        dqlc_wait(client, &wake, 0, until);
    }
    return !dqlc_is_interrupted(client);
}

int dqlc_give_up(dqlite_client *client) {
    if (dqlc_is_interrupted(client)) return dqlc_fail(&client->error, DQLITE_CLIENT_INTERRUPTED, "interrupted");
    if (!strstr(client->error.message, DQLC_CALL_LIMIT)) dqlc_add_advice(&client->error, DQLC_CALL_LIMIT);
    return client->error.code;
}

static int ensure_connection(dqlite_client *client) {
    if (dqlc_has_lost_session(client)) return dqlc_fail_session(client, NULL);
    if (!client->transaction.session) return client->link ? DQLITE_CLIENT_OK : dqlc_search(client);
    if (client->link && !dqlc_has_left_session(client)) return DQLITE_CLIENT_OK;
    return dqlc_fail(
        &client->error, DQLITE_CLIENT_TRANSACTION_ENDED,
        "the transaction ended with the connection to its leader; roll it back, and run it again");
}

static int exchange(dqlite_client *client, Dqlite__Request *request, Dqlite__Response **response) {
    int status = dqlc_send(client, request);
    return status == DQLITE_CLIENT_OK ? dqlc_receive(client, response) : status;
}

int dqlc_run_first(dqlite_client *client, Dqlite__Request *request, Dqlite__Response__BodyCase expected) {
    struct dqlc_call call = client->call;
    client->call.is_idempotent = true;
    client->call.expected = expected;
    Dqlite__Response *response;
    int status = exchange(client, request, &response);
    if (status == DQLITE_CLIENT_OK) dqlc_response_free(response);
    call.cancellation = client->call.cancellation;
    client->call = call;
    if (status != DQLITE_CLIENT_OK) return status;
    if (call.cancellation) {
        const char *limit = call.cancellation == DQLITE_CLIENT_TIMEOUT ? " in time" DQLC_CALL_LIMIT : "";
        return dqlc_fail(&client->error, call.cancellation, "the request was not sent%s", limit);
    }
    return client->link ? status
                        : dqlc_fail(&client->error, DQLITE_CLIENT_CONNECTION_LOST, "the connection was closed");
}

// Gets a recent applied index. With an old one, the outcome of the next write could stay unknown.
static int refresh_index(dqlite_client *client) {
    if (dqlc_now() - client->link->applied_time < MAXIMUM_INDEX_AGE) return DQLITE_CLIENT_OK;
    Dqlite__LeaderRequest leader = DQLITE__LEADER_REQUEST__INIT;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_LEADER;
    request.leader = &leader;
    return dqlc_run_first(client, &request, DQLITE__RESPONSE__BODY_SERVER);
}

static int
attempt(dqlite_client *client, Dqlite__Request *request, struct origin *origin, Dqlite__Response **response) {
    bool may_commit = client->transaction.session ? client->call.may_commit : !client->call.is_idempotent;
    request->exactly_once_session = request->exactly_once_sequence = 0;
    client->call.has_changed_session = false;
    // If the leader failed while the client was idle, a write that is not sent has a known outcome.
    if (may_commit) dqlc_check_connection(client);
    dqlc_refresh_members(client);
    int status = ensure_connection(client);
    if (status == DQLITE_CLIENT_OK && dqlc_uses_session(client)) {
        status = dqlc_open_session(client);
        // A setup that has failed in an earlier attempt has replaced the session.
        request->session_id = client->session;
    }
    if (status == DQLITE_CLIENT_OK && may_commit && client->link->write_session) status = refresh_index(client);
    if (status != DQLITE_CLIENT_OK) return status;
    struct dqlc_link *link = client->link;
    if (may_commit && link->write_session) {
        request->exactly_once_session = link->write_session;
        request->exactly_once_sequence = link->last_request_id + 1;
        *origin = (struct origin){link->cluster, link->applied_index};
    }
    return exchange(client, request, response);
}

static int ask_for_receipt(
    dqlite_client *client, const Dqlite__Request *write, struct origin origin, Dqlite__Response **response) {
    Dqlite__ResolveRequest resolve = DQLITE__RESOLVE_REQUEST__INIT;
    resolve.session = write->exactly_once_session;
    resolve.sequence = write->exactly_once_sequence;
    resolve.after = origin.floor;
    Dqlite__ResolveRowsRequest resolve_rows = DQLITE__RESOLVE_ROWS_REQUEST__INIT;
    resolve_rows.write = &resolve;
    Dqlite__Request request = *write;
    request.session_id = 0;
    request.in_transaction = request.sends_heartbeats = request.accepts_early_response = false;
    request.exactly_once_session = request.exactly_once_sequence = 0;
    if (client->call.expected == DQLITE__RESPONSE__BODY_ROWS) {
        request.body_case = DQLITE__REQUEST__BODY_RESOLVE_ROWS;
        request.resolve_rows = &resolve_rows;
    } else {
        request.body_case = DQLITE__REQUEST__BODY_RESOLVE;
        request.resolve = &resolve;
    }
    return exchange(client, &request, response);
}

// Asks the leader for the response of a write that has just failed. If there is none, the client's error remains, with
// the outcome "not committed" if that is certain.
static int
resolve(dqlite_client *client, const Dqlite__Request *write, struct origin origin, Dqlite__Response **response) {
    struct dqlc_error loss = client->error;
    // Asking ends the exactly-once session of the write's connection.
    dqlc_disconnect(client);
    for (int64_t backoff = 0; dqlc_now() < client->call.deadline;) {
        int status = client->link ? DQLITE_CLIENT_OK : dqlc_search(client);
        if (status != DQLITE_CLIENT_OK || client->link->cluster != origin.cluster) break;
        status = ask_for_receipt(client, write, origin, response);
        if (status == DQLITE_CLIENT_OK) return status;
        const struct dqlc_error *error = &client->error;
        if (error->sqlite_code == NO_RECEIPT) {
            if (error->outcome == DQLITE_CLIENT_NOT_COMMITTED) loss.outcome = DQLITE_CLIENT_NOT_COMMITTED;
            break;
        }
        if (error->outcome == DQLITE_CLIENT_COMMITTED && !is_resolvable(client)) return status;
        if (client->call.cancellation || !dqlc_back_off(client, &backoff)) break;
    }
    client->error = loss;
    return loss.code;
}

static int repeat(dqlite_client *client, Dqlite__Request *request, Dqlite__Response **response) {
    for (int64_t backoff = 0;;) {
        struct origin origin = {0};
        int status = attempt(client, request, &origin, response);
        bool is_resolved = status != DQLITE_CLIENT_OK && request->exactly_once_session && is_resolvable(client);
        if (is_resolved) status = resolve(client, request, origin, response);
        if (status == DQLITE_CLIENT_OK) return status;
        // A repetition must not begin with a setting from the middle of this attempt.
        bool is_undone = client->error.outcome == DQLITE_CLIENT_NOT_COMMITTED &&
                         (!client->link || client->link->session != client->session);
        if (is_undone && client->call.has_changed_session) client->renewal.contents = client->renewal.before_attempt;
        if (dqlc_has_lost_session(client)) return status;
        bool is_lost =
            is_resolved && client->error.outcome == DQLITE_CLIENT_NOT_COMMITTED && !client->transaction.session;
        // If this function gives up, the program may repeat the call.
        if (is_lost || (!client->transaction.session && dqlite_client_error_is_temporary(client)))
            dqlc_restore_counts(client);
        if (is_lost) {
            if (dqlc_now() < client->call.deadline && !client->call.cancellation) continue;
        } else if (may_repeat(client)) {
            if (dqlc_back_off(client, &backoff)) continue;
            return dqlc_give_up(client);
        }
        return status;
    }
}

// SQLite rolls back the transaction after some errors. If the node has not said whether it has, the next request tells.
static void check_transaction(dqlite_client *client) {
    struct dqlc_error error = client->error;
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = "SELECT 1";
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = client->transaction.session;
    request.in_transaction = true;
    request.sends_heartbeats = client->link->needs_heartbeats;
    request.body_case = DQLITE__REQUEST__BODY_EXEC_SQL;
    request.exec_sql = &exec;
    int64_t deadline = dqlc_now() + dqlc_patience(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS);
    if (client->call.deadline > deadline || client->call.cancellation) deadline = client->call.deadline;
    client->call =
        (struct dqlc_call){.is_idempotent = true, .expected = DQLITE__RESPONSE__BODY_RESULT, .deadline = deadline};
    // An interrupt was meant for the statement that has failed.
    client->call.ignores_interrupts = true;
    Dqlite__Response *response;
    if (exchange(client, &request, &response) == DQLITE_CLIENT_OK) dqlc_response_free(response);
    client->error = error;
}

// A connection reads the settings of a virtual table when it first compiles a statement for it. A deferred transaction
// then has a snapshot before its first write, which fails if it has to wait. In SQLite, that happens once, but here it
// would happen after each failover. The program has seen nothing of that snapshot, so the transaction can begin again.
static int begin_again(dqlite_client *client, Dqlite__Request *write, Dqlite__Response **response) {
    Dqlite__ExecSQLRequest exec = DQLITE__EXEC_SQLREQUEST__INIT;
    exec.sql = "ROLLBACK; BEGIN";
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = client->session;
    request.wants_end = request.wants_session_state = true;
    request.sends_heartbeats = write->sends_heartbeats;
    request.body_case = DQLITE__REQUEST__BODY_EXEC_SQL;
    request.exec_sql = &exec;
    int status = dqlc_run_first(client, &request, DQLITE__RESPONSE__BODY_RESULT);
    if (status != DQLITE_CLIENT_OK) return status;
    client->transaction.cause.code = DQLITE_CLIENT_OK;
    dqlc_restore_counts(client);
    return repeat(client, write, response);
}

static int run_once(
    dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits, Dqlite__Response__BodyCase expected,
    Dqlite__Response **response) {
    int status = client->callback.depth > 0 ? dqlc_check_callback(client, traits) : DQLITE_CLIENT_OK;
    if (status != DQLITE_CLIENT_OK) return status;
    struct dqlc_transaction *transaction = &client->transaction;
    client->call.is_idempotent = traits.only_reads;
    client->call.ends_transaction = traits.ends_transaction;
    client->call.locks_without_rows = traits.locks_without_rows;
    client->call.expected = expected;
    request->wants_commit_index = expected == DQLITE__RESPONSE__BODY_RESULT || expected == DQLITE__RESPONSE__BODY_ROWS;
    request->accepts_early_response =
        transaction->accepts_early_responses && !traits.ends_transaction && !traits.confirms;
    bool had_transaction = transaction->session;
    if (!had_transaction) dqlc_save_counts(client);
    bool uses_session = dqlc_uses_session(client);
    bool is_inside = had_transaction && uses_session && !traits.ends_transaction && !traits.confirms;
    status = uses_session ? dqlc_enter_session(client, request, traits) : dqlc_localize(client, request, traits);
    if (status != DQLITE_CLIENT_OK) return status;
    // Otherwise, the response would be the same whether SQLite has ended the transaction or the node has lost it.
    if (traits.confirms) request->in_transaction = false;
    dqlc_lock(client);
    if (request->in_transaction) request->sends_heartbeats = client->link && client->link->needs_heartbeats;
    status = repeat(client, request, response);
    if (status != DQLITE_CLIENT_OK && client->error.sqlite_code == BUSY_SNAPSHOT && transaction->is_unused &&
        !traits.is_script && !client->call.cancellation && client->link) {
        status = begin_again(client, request, response);
    }
    // A PRAGMA can take effect while it is prepared, and end with the transaction.
    if (expected != DQLITE__RESPONSE__BODY_STATEMENT || traits.has_pragma || status != DQLITE_CLIENT_OK) {
        transaction->is_unused = !had_transaction && transaction->session && traits.only_begins;
    }
    bool has_failed = status != DQLITE_CLIENT_OK && client->error.sqlite_code != 0 && !transaction->is_rolled_back;
    bool is_connected = client->link && !dqlc_has_left_session(client);
    if (has_failed && is_inside && is_connected && !client->call.has_end) check_transaction(client);
    // Unless the request is a script, the one that begins a transaction does nothing else.
    if (transaction->session && !traits.only_reads && (had_transaction || traits.is_script)) {
        transaction->may_have_written = true;
    }
    if (transaction->session && !had_transaction) transaction->has_begun_with_lock = traits.may_begin_with_lock;
    // The program's own COMMIT or ROLLBACK has succeeded.
    if (status == DQLITE_CLIENT_OK && is_inside && client->call.has_end && !client->call.is_in_transaction) {
        if (!client->call.has_committed) dqlc_undo_readers(client);
        dqlc_end_transaction(client);
    }
    if (uses_session) status = dqlc_leave_session(client, request, status);
    dqlc_unlock(client);
    if (status != DQLITE_CLIENT_OK) dqlc_note_cause(client);
    return status;
}

// Returns whether a call keeps the transaction that it has begun.
static bool keeps_new_transaction(const dqlite_client *client, struct dqlc_sql_traits traits, int status) {
    // Only the library's own BEGIN counts as a read.
    if (status == DQLITE_CLIENT_OK) return traits.only_reads || dqlc_acts_like_sqlite(client);
    // As in SQLite, a script that has failed does. But the node can stop a request after its BEGIN, and a program that
    // repeats the call would run BEGIN again.
    const struct dqlc_error *error = &client->error;
    bool is_stopped = client->call.cancellation || error->sqlite_code == DQLC_INTERRUPT;
    return dqlc_acts_like_sqlite(client) && traits.is_script && !is_stopped && !dqlc_may_pass(error) &&
           !error->is_overload;
}

int dqlc_run(
    dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits, Dqlite__Response__BodyCase expected,
    Dqlite__Response **response) {
    struct dqlc_error *error = &client->error;
    bool had_transaction = client->transaction.session;
    for (int64_t backoff = 0;;) {
        int status = run_once(client, request, traits, expected, response);
        bool has_left = status != DQLITE_CLIENT_OK && dqlc_has_left_session(client);
        if (has_left || status == DQLITE_CLIENT_TRANSACTION_ENDED) dqlc_note_missed_request(client, request);
        // The node counts a setting as an effect. But the programs of a binding put PRAGMAs before their scripts, and
        // must still learn that nothing was stored.
        bool has_no_effect = status != DQLITE_CLIENT_OK && client->renewal.setup && !had_transaction && !has_left &&
                             dqlc_has_got_only_settings(client);
        if (has_no_effect && !client->transaction.session) error->outcome = DQLITE_CLIENT_NOT_COMMITTED;
        if (had_transaction || !client->transaction.session || keeps_new_transaction(client, traits, status))
            return status;
        struct dqlc_call call = client->call;
        if (status == DQLITE_CLIENT_OK) {
            dqlc_response_free(*response);
            *response = NULL;
            status = dqlc_fail(
                error, DQLITE_CLIENT_ERROR,
                "the call has left a transaction open, which was rolled back; end it with COMMIT, or use "
                "dqlite_client_begin() or DQLITE_CLIENT_SESSION");
            if (call.has_committed) error->outcome = DQLITE_CLIENT_COMMITTED;
        }
        dqlc_roll_back(client, 0);
        // The rollback has undone what was open. But a repetition could still find TEMP rows of this attempt.
        if (has_no_effect || (call.has_end && !call.has_committed && !dqlc_may_pass(error)))
            error->outcome = DQLITE_CLIENT_NOT_COMMITTED;
        if (dqlc_acts_like_sqlite(client) || call.cancellation || !dqlite_client_error_is_temporary(client))
            return status;
        client->call = (struct dqlc_call){.deadline = call.deadline};
        if (!dqlc_back_off(client, &backoff)) return dqlc_give_up(client);
    }
}

int dqlite_client_connect(dqlite_client *client) {
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    dqlc_lock(client);
    dqlc_check_connection(client);
    status = ensure_connection(client);
    if (status == DQLITE_CLIENT_OK && client->renewal.setup) status = dqlc_open_session(client);
    dqlc_unlock(client);
    return status;
}
