// Runs a request on the leader, and repeats it while that is safe.
#include "internal.h"

// Decides whether the client sends a failed request again. The rule is that of Attempts in Swift.
static bool may_repeat(const dqlite_client *client) {
    const struct dqlc_error *error = &client->error;
    // The transaction has ended with its leader, so only the program can run it again.
    if (client->transaction || client->call.cancellation || !dqlc_is_about_leader(error)) return false;
    return client->call.is_idempotent || error->outcome == DQLITE_CLIENT_NOT_COMMITTED;
}

static int ensure_connection(dqlite_client *client) {
    if (client->link) return DQLITE_CLIENT_OK;
    if (!client->transaction) return dqlc_search(client);
    dqlc_fail(
        &client->error, DQLITE_CLIENT_TRANSACTION_ENDED,
        "the transaction ended with the connection to its leader; roll it back, and run it again");
    if (client->is_in_doubt) client->error.outcome = DQLITE_CLIENT_OUTCOME_UNKNOWN;
    return client->error.code;
}

static int attempt(dqlite_client *client, Dqlite__Request *request, Dqlite__Response **response) {
    // If the leader failed while the client was idle, a write that is not sent has a known outcome.
    if (client->transaction ? client->call.may_commit : !client->call.is_idempotent) dqlc_check_connection(client);
    int status = ensure_connection(client);
    if (status == DQLITE_CLIENT_OK) status = dqlc_send(client, request);
    return status == DQLITE_CLIENT_OK ? dqlc_receive(client, response) : status;
}

int dqlc_run(
    dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits, Dqlite__Response__BodyCase expected,
    Dqlite__Response **response) {
    client->call.is_idempotent = traits.only_reads;
    client->call.may_commit = traits.may_commit;
    client->call.expected = expected;
    if (client->transaction) {
        request->session_id = client->transaction;
        request->in_transaction = true;
    }
    for (int64_t backoff = 0;;) {
        int status = attempt(client, request, response);
        if (client->transaction && traits.may_commit &&
            (status == DQLITE_CLIENT_OK || client->error.outcome != DQLITE_CLIENT_NOT_COMMITTED)) {
            client->is_in_doubt = true;
        }
        if (status == DQLITE_CLIENT_OK || !may_repeat(client)) return status;
        int64_t until = dqlc_now() + dqlc_backoff(client, &backoff);
        if (until >= client->call.deadline) return status;
        while (dqlc_now() < until) {
            if (atomic_load(&client->is_interrupted)) {
                return dqlc_fail(&client->error, DQLITE_CLIENT_INTERRUPTED, "interrupted");
            }
            struct pollfd wake;
            dqlc_wait(client, &wake, 0, until);
        }
    }
}

int dqlite_client_connect(dqlite_client *client) {
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    dqlc_check_connection(client);
    return ensure_connection(client);
}
