// Local reads, and the wait of a live query.
#include "internal.h"

// A member that is cut off never reports a change. So the client reads from it at this interval in milliseconds, and
// accepts data of this age. These reads also make the leader announce commits to that member without delay.
enum { PROBE_INTERVAL = 500 };
// A member that cannot reach the leader rejects a read after this many milliseconds.
enum { PATIENCE_OF_MEMBER = 1000 };
// The age in milliseconds of the data that an optimistic transaction may read.
enum { LAG_OF_CHECKED_READS = 1000 };

int dqlite_client_read_locally(dqlite_client *client, int64_t maximum_lag_ms) {
    if (maximum_lag_ms < 0 || maximum_lag_ms > INT32_MAX) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "invalid lag %lld: expected 0 to %d milliseconds",
            (long long)maximum_lag_ms, INT32_MAX);
    }
    if (client->transaction.session) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a transaction is open; commit it or roll it back");
    }
    const char *tie = dqlc_tie_to_session(client);
    if (tie) return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "local reads cannot use the session, and %s", tie);
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    if (client->local_lag < 0) dqlc_disconnect(client);
    client->local_lag = maximum_lag_ms;
    return status;
}

uint64_t dqlite_client_read_token(const dqlite_client *client) {
    return client->token;
}

void dqlite_client_read_after(dqlite_client *client, uint64_t token) {
    if (token > client->token) client->token = token;
}

int dqlc_localize(dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits) {
    if (!traits.only_reads) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "%s can run only a single SELECT or VALUES",
            client->transaction.is_snapshot ? "a read-only transaction" : "a client for local reads");
    }
    if (client->transaction.is_snapshot && request->body_case == DQLITE__REQUEST__BODY_EXEC_SQL) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "in a read-only transaction, run queries with dqlite_client_step()");
    }
    if (client->transaction.session) request->session_id = client->transaction.session;
    request->read_consistency = DQLITE__READ_CONSISTENCY__READ_CONSISTENCY_STALE;
    request->maximum_staleness_ms = client->local_lag > 0 ? (uint64_t)client->local_lag : 0;
    // The commit of an optimistic transaction checks its reads, so they need no round of heartbeats.
    if (client->optimistic && client->local_lag < 0) request->maximum_staleness_ms = LAG_OF_CHECKED_READS;
    request->minimum_commit_index = client->token;
    request->holds_snapshot = client->transaction.is_snapshot && request->body_case == DQLITE__REQUEST__BODY_QUERY_SQL;
    request->awaits_no_change = request->holds_snapshot && client->callback.is_active;
    return DQLITE_CLIENT_OK;
}

void dqlc_end_watch(dqlite_client *client) {
    if (!client->watch.session) return;
    dqlc_cancel_request(client, client->watch.request_id);
    dqlc_close_session(client, client->watch.session);
    client->watch = (struct dqlc_watch){0};
}

// Turns the transaction into a wait for a change.
static void begin_watch(dqlite_client *client) {
    Dqlite__AwaitChangeRequest await = DQLITE__AWAIT_CHANGE_REQUEST__INIT;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = client->transaction.session;
    request.read_consistency = DQLITE__READ_CONSISTENCY__READ_CONSISTENCY_STALE;
    request.body_case = DQLITE__REQUEST__BODY_AWAIT_CHANGE;
    request.await_change = &await;
    dqlc_notify(client, &request);
    client->watch =
        (struct dqlc_watch){client->transaction.session, request.request_id, 0, dqlc_now() + PROBE_INTERVAL};
    client->transaction = (struct dqlc_transaction){0};
}

static void probe(dqlite_client *client) {
    dqlc_refresh_members(client);
    Dqlite__QuerySQLRequest query = DQLITE__QUERY_SQLREQUEST__INIT;
    query.sql = "SELECT 1";
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.read_consistency = DQLITE__READ_CONSISTENCY__READ_CONSISTENCY_STALE;
    request.maximum_staleness_ms = PROBE_INTERVAL;
    request.body_case = DQLITE__REQUEST__BODY_QUERY_SQL;
    request.query_sql = &query;
    dqlc_notify(client, &request);
    client->watch.probe_id = request.request_id;
    client->watch.due = dqlc_now() + PATIENCE_OF_MEMBER + dqlc_patience(client, DQLITE_CLIENT_LIVENESS_TIMEOUT_MS);
}

// Returns DQLC_AGAIN unless the response ends the wait.
static int handle(dqlite_client *client, const Dqlite__Response *response) {
    struct dqlc_watch *watch = &client->watch;
    dqlc_note_members(client, response);
    bool is_probe = response->request_id == watch->probe_id;
    if (!is_probe && response->request_id != watch->request_id) return DQLC_AGAIN;
    if (response->body_case == DQLITE__RESPONSE__BODY_FAILURE) {
        // The next transaction finds another node, or reports the failure if it lasts.
        dqlc_disconnect(client);
        return DQLITE_CLIENT_OK;
    }
    if (!is_probe) return DQLITE_CLIENT_OK;
    *watch = (struct dqlc_watch){watch->session, watch->request_id, 0, dqlc_now() + PROBE_INTERVAL};
    return DQLC_AGAIN;
}

// A lost connection counts as a change, because only another transaction can tell.
static int wait_for_change(dqlite_client *client, int64_t deadline) {
    struct dqlc_watch *watch = &client->watch;
    while (client->link) {
        struct dqlc_error ignored;
        Dqlite__Response *response;
        client->link->read_events = 0;
        int status = dqlc_link_advance(client->link, &response, &ignored);
        if (status == DQLITE_CLIENT_OK) {
            status = handle(client, response);
            dqlc_response_free(response);
            if (status != DQLC_AGAIN) return status;
        } else if (status != DQLC_AGAIN || (dqlc_now() >= watch->due && watch->probe_id)) {
            dqlc_disconnect(client);
        } else if (atomic_exchange(&client->is_interrupted, false)) {
            return dqlc_fail(&client->error, DQLITE_CLIENT_INTERRUPTED, "interrupted");
        } else if (dqlc_now() >= deadline) {
            return dqlc_fail(&client->error, DQLITE_CLIENT_TIMEOUT, "nothing has changed in time");
        } else if (dqlc_now() >= watch->due) {
            probe(client);
        } else if (client->link->read_events) {
            struct pollfd sockets[2] = {dqlc_link_pollfd(client->link)};
            dqlc_wait(client, sockets, 1, watch->due < deadline ? watch->due : deadline);
        }
    }
    return DQLITE_CLIENT_OK;
}

int dqlite_client_await_change(dqlite_client *client, int64_t timeout_ms) {
    if ((timeout_ms < 1 && timeout_ms != -1) || timeout_ms > INT32_MAX) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "invalid timeout %lld: expected -1, or 1 to %d milliseconds",
            (long long)timeout_ms, INT32_MAX);
    }
    if (client->callback.depth > 0) return dqlc_fail_in_callback(&client->error, "wait for a change");
    if (!client->is_open || (!client->transaction.is_snapshot && !client->watch.session)) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "run the queries to observe in a read-only transaction first");
    }
    int64_t deadline = timeout_ms < 0 ? INT64_MAX : dqlc_now() + timeout_ms;
    dqlc_lock(client);
    if (client->transaction.is_snapshot) {
        dqlc_reset_readers(client);
        begin_watch(client);
    }
    int status = wait_for_change(client, deadline);
    if (status == DQLITE_CLIENT_OK) dqlc_end_watch(client);
    dqlc_unlock(client);
    return status;
}
