// One request on the connection to the leader: its deadline, cancellation, flow control, and outcome.
#include "internal.h"

// Ends the call with the client's error, whose outcome so far describes only the request.
static int finish(dqlite_client *client) {
    struct dqlc_error *error = &client->error;
    const struct dqlc_call *call = &client->call;
    struct dqlc_transaction *transaction = &client->transaction;
    bool may_commit = call->has_end ? call->has_committed : call->may_commit || !transaction->session;
    // If the transaction continues, the program can still commit what the request has left in it.
    bool continues = transaction->session && call->has_end && call->is_in_transaction && !call->ends_transaction &&
                     !dqlc_is_about_leader(error);
    bool leaves_changes = continues && !call->is_idempotent && error->outcome != DQLITE_CLIENT_NOT_COMMITTED;
    if (transaction->is_in_doubt || (leaves_changes && !may_commit)) {
        error->outcome = DQLITE_CLIENT_OUTCOME_UNKNOWN;
    } else if (call->is_idempotent || (transaction->session && !may_commit)) {
        error->outcome = DQLITE_CLIENT_NOT_COMMITTED;
    } else if (call->is_committed) {
        error->outcome = DQLITE_CLIENT_COMMITTED;
    }
    if (transaction->session) {
        transaction->misses_end = !call->has_end;
        bool has_ended = !transaction->is_snapshot && call->has_end && !call->is_in_transaction;
        if (has_ended || error->code == DQLITE_CLIENT_TRANSACTION_ENDED) transaction->is_rolled_back = true;
    }
    if (dqlc_is_about_leader(error)) dqlc_disconnect(client);
    // After the first part, the client does not ask for a receipt, so no report can follow.
    if (call->has_part && !call->has_end && error->outcome != DQLITE_CLIENT_NOT_COMMITTED) {
        dqlc_note_session(client, NULL);
    }
    dqlc_note_cause(client);
    return error->code;
}

// Ends the call without a last response from the node.
static int abandon(dqlite_client *client) {
    dqlc_disconnect(client);
    client->error.outcome = DQLITE_CLIENT_OUTCOME_UNKNOWN;
    return finish(client);
}

int dqlc_reject(dqlite_client *client, const char *problem) {
    dqlc_fail(&client->error, DQLITE_CLIENT_PROTOCOL_ERROR, "%s", problem);
    client->call.is_committed = false;
    return abandon(client);
}

static void fail_canceled(dqlite_client *client) {
    int code = client->call.cancellation;
    dqlc_fail(
        &client->error, code,
        code == DQLITE_CLIENT_TIMEOUT ? "the node did not finish in time" DQLC_CALL_LIMIT : "interrupted");
}

// Returns the time limit by which the node recognizes an overload, or 0. It would cover all rows of a query, whose
// steps each have their own deadline. A COMMIT waits for no lock, and has a known outcome more often without a limit.
static uint64_t timeout_of(const dqlite_client *client, const Dqlite__Request *request) {
    bool is_one_call = request->body_case == DQLITE__REQUEST__BODY_EXEC_SQL ||
                       request->body_case == DQLITE__REQUEST__BODY_ATOMIC_BATCH ||
                       request->body_case == DQLITE__REQUEST__BODY_OPTIMISTIC_BATCH || client->call.locks_without_rows;
    if (!is_one_call || client->call.ends_transaction) return 0;
    int64_t rest = client->call.deadline - dqlc_now();
    return rest > 0 ? (uint64_t)rest : 1;
}

int dqlc_send(dqlite_client *client, Dqlite__Request *request) {
    struct dqlc_link *link = client->link;
    request->window = DQLC_WINDOW;
    request->timeout_ms = timeout_of(client, request);
    if (request->sends_heartbeats && link->heartbeat_interval > 0) {
        link->needs_heartbeats = true;
        link->next_heartbeat = dqlc_now() + link->heartbeat_interval;
    }
    int status = dqlc_link_queue(link, request, &client->error);
    client->call.request_id = request->request_id;
    client->call.window = DQLC_WINDOW;
    client->call.has_end = client->call.has_part = false;
    return status;
}

static void notify(dqlite_client *client, Dqlite__Request *request) {
    struct dqlc_error ignored;
    if (!client->link) return;
    if (request->body_case == DQLITE__REQUEST__BODY_CLOSE_SESSION) client->link->needs_heartbeats = false;
    // A node that asks for grants but does not read them must not fill the memory.
    bool has_space = client->link->output.end - client->link->output.start < DQLC_MAXIMUM_ENVELOPE + DQLC_WINDOW;
    if (has_space && dqlc_link_queue(client->link, request, &ignored) == DQLITE_CLIENT_OK) {
        // If the connection is broken, the next read reports it.
        dqlc_link_flush(client->link);
    } else {
        dqlc_disconnect(client);
    }
}

void dqlc_notify(dqlite_client *client, Dqlite__Request *request) {
    dqlc_lock(client);
    notify(client, request);
    dqlc_unlock(client);
}

void dqlc_cancel(dqlite_client *client, int code) {
    if (client->call.cancellation) return;
    client->call.cancellation = code;
    dqlc_cancel_request(client, client->call.request_id);
}

void dqlc_cancel_request(dqlite_client *client, uint64_t request_id) {
    Dqlite__CancelRequest cancel = DQLITE__CANCEL_REQUEST__INIT;
    cancel.request_id = request_id;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_CANCEL;
    request.cancel = &cancel;
    dqlc_notify(client, &request);
}

// Enlarges the window to `size` bytes.
static void grant(dqlite_client *client, int64_t size) {
    if (size <= client->call.window) return;
    Dqlite__GrantRequest grant = DQLITE__GRANT_REQUEST__INIT;
    grant.request_id = client->call.request_id;
    grant.bytes = (uint64_t)(size - client->call.window);
    client->call.window = size;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_GRANT;
    request.grant = &grant;
    dqlc_notify(client, &request);
}

// Any response shows that the node is alive.
static void ping(dqlite_client *client) {
    Dqlite__LeaderRequest leader = DQLITE__LEADER_REQUEST__INIT;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_LEADER;
    request.leader = &leader;
    dqlc_notify(client, &request);
}

static void note_end(dqlite_client *client, const Dqlite__StatementEnd *end) {
    if (!end) return;
    client->call.has_end = true;
    client->call.is_in_transaction = end->in_transaction;
    client->call.has_committed = end->has_committed;
    client->transaction.misses_end = false;
    dqlc_note_session(client, end->optional_session_case ? end->session : NULL);
    if (end->in_transaction) client->transaction.session = client->session;
    if (end->changes_rows) dqlc_note_changes(client, (int64_t)end->rows_affected, end->last_insert_rowid);
}

static int handle_failure(dqlite_client *client, const Dqlite__FailureResponse *failure) {
    note_end(client, failure->optional_end_case ? failure->end : NULL);
    dqlc_fail_remotely(&client->error, failure);
    if (strlen(failure->leader_address) < sizeof client->hint) strcpy(client->hint, failure->leader_address);
    if (client->error.code == DQLITE_CLIENT_TRANSACTION_ENDED && client->call.has_end && client->call.has_committed &&
        client->transaction.session) {
        strcpy(
            client->error.message,
            "the statements after COMMIT were not run, because it has ended the transaction; run them in another call");
        client->error.is_lasting = true;
    }
    // The node's clock can reach the deadline slightly before the client's.
    if (failure->code == DQLC_INTERRUPT && !client->call.cancellation && dqlc_now() + 2 >= client->call.deadline) {
        client->call.cancellation = DQLITE_CLIENT_TIMEOUT;
    }
    if (client->call.cancellation && failure->code == DQLC_INTERRUPT) {
        int outcome = client->error.outcome;
        fail_canceled(client);
        bool is_busy = client->call.cancellation == DQLITE_CLIENT_TIMEOUT && failure->awaited_write_lock;
        if (is_busy) {
            dqlc_fail(
                &client->error, DQLITE_CLIENT_ERROR,
                "database is locked: other sessions were writing until the call timed out" DQLC_CALL_LIMIT);
        }
        client->error.sqlite_code = is_busy ? DQLC_BUSY : DQLC_INTERRUPT;
        client->error.outcome = outcome;
    }
    return finish(client);
}

// Returns DQLITE_CLIENT_OK if the response is for the caller, and DQLC_AGAIN if the call continues without it.
static int handle(dqlite_client *client, const Dqlite__Response *response) {
    struct dqlc_call *call = &client->call;
    dqlc_note_members(client, response);
    if (response->request_id != call->request_id) return DQLC_AGAIN;
    if (response->commit_index > client->token) client->token = response->commit_index;
    if (response->body_case == DQLITE__RESPONSE__BODY_BLOCKED) {
        uint64_t size = response->blocked->bytes_needed;
        if (size > DQLC_MAXIMUM_ENVELOPE + 4) return dqlc_reject(client, "a part of a result exceeds 64 MiB");
        if (!call->cancellation) grant(client, size > DQLC_WINDOW ? (int64_t)size : DQLC_WINDOW);
        return DQLC_AGAIN;
    }
    // The node reports in this way that a long request is still arriving.
    if (response->more && response->body_case != DQLITE__RESPONSE__BODY_ROWS) return DQLC_AGAIN;
    if (response->body_case == DQLITE__RESPONSE__BODY_FAILURE) return handle_failure(client, response->failure);
    if (response->body_case != call->expected) return dqlc_reject(client, "a response does not match its request");
    if (response->body_case == DQLITE__RESPONSE__BODY_RESULT && response->result->optional_end_case) {
        note_end(client, response->result->end);
    }
    // A PRAGMA can take effect while it is prepared.
    if (response->body_case == DQLITE__RESPONSE__BODY_STATEMENT && response->statement->optional_end_case) {
        note_end(client, response->statement->end);
    }
    if (response->body_case != DQLITE__RESPONSE__BODY_ROWS) return DQLITE_CLIENT_OK;

    if (response->rows->optional_end_case) note_end(client, response->rows->end);
    if (response->rows->n_values > 0) call->is_committed = !client->transaction.session;
    bool continues = response->more || response->rows->more;
    call->window -= (int64_t)client->link->response_size;
    bool is_whole = !continues && !call->has_part;
    call->has_part = true;
    // A statement that has finished before its cancellation has succeeded, unless the client has dropped rows.
    if (!call->cancellation || is_whole) {
        response->rows->more = continues;
        if (continues && call->window < DQLC_WINDOW / 2) grant(client, DQLC_WINDOW);
        return DQLITE_CLIENT_OK;
    }
    if (continues) return DQLC_AGAIN;
    // The statement has finished, but the program does not get all of its rows.
    fail_canceled(client);
    client->error.outcome = DQLITE_CLIENT_COMMITTED;
    return finish(client);
}

static int receive(dqlite_client *client, Dqlite__Response **result) {
    struct dqlc_call *call = &client->call;
    int64_t liveness = dqlc_patience(client, DQLITE_CLIENT_LIVENESS_TIMEOUT_MS), check = dqlc_now() + liveness;
    bool has_pinged = false, is_stopping = false;
    for (;;) {
        int64_t now = dqlc_now();
        bool is_late = now >= call->deadline;
        if (!is_stopping && (is_late || dqlc_is_interrupted(client))) {
            // The node's response to the cancellation says whether a write was committed.
            dqlc_cancel(client, is_late ? DQLITE_CLIENT_TIMEOUT : DQLITE_CLIENT_INTERRUPTED);
            call->deadline = now + dqlc_patience(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS);
            is_stopping = true;
        } else if (is_late) {
            // A reset cancels its query like an interrupt.
            if (!dqlc_is_interrupted(client)) call->cancellation = DQLITE_CLIENT_TIMEOUT;
            fail_canceled(client);
            return abandon(client);
        }
        struct dqlc_link *link = client->link;
        if (!link) {
            dqlc_fail(&client->error, DQLITE_CLIENT_CONNECTION_LOST, "the connection was closed");
            return abandon(client);
        }

        int64_t until = dqlc_heartbeat(link);
        uint64_t progress = link->progress;
        Dqlite__Response *response;
        int status = dqlc_link_advance(link, &response, &client->error);
        if (link->progress != progress) {
            check = now + liveness;
            has_pinged = false;
        }
        if (status == DQLITE_CLIENT_OK) {
            status = handle(client, response);
            if (status == DQLITE_CLIENT_OK) {
                *result = response;
                return status;
            }
            dqlc_response_free(response);
            if (status != DQLC_AGAIN) return status;
        } else if (status != DQLC_AGAIN) {
            return abandon(client);
        } else if (now >= check && has_pinged) {
            dqlc_fail(
                &client->error, DQLITE_CLIENT_CONNECTION_LOST,
                "the leader did not respond to a liveness check within DQLITE_CLIENT_LIVENESS_TIMEOUT_MS");
            return abandon(client);
        } else if (now >= check) {
            ping(client);
            check = now + liveness;
            has_pinged = true;
        } else if (link->read_events) {
            if (check < until) until = check;
            dqlc_wait_for_response(client, until < call->deadline ? until : call->deadline);
            link->read_events = 0;
        }
    }
}

int dqlc_receive(dqlite_client *client, Dqlite__Response **result) {
    dqlc_lock(client);
    int status = receive(client, result);
    dqlc_unlock(client);
    return status;
}

void dqlc_check_connection(dqlite_client *client) {
    // Only responses to notifications can be waiting, and there are few of them.
    for (int count = 0; client->link && count < 16; count++) {
        struct dqlc_error ignored;
        Dqlite__Response *response;
        client->link->read_events = 0;
        int status = dqlc_link_advance(client->link, &response, &ignored);
        if (status == DQLC_AGAIN) return;
        if (status == DQLITE_CLIENT_OK) dqlc_response_free(response);
        if (status != DQLITE_CLIENT_OK) dqlc_disconnect(client);
    }
}
