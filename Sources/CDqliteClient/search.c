// Finds the leader. The search asks all known addresses concurrently, so a silent node does not delay it.
//
// A node is the leader if it opens the database. Unlike a comparison of addresses, this also works through a proxy.
// For local reads, every member opens it.
#include "internal.h"

#include <unistd.h>

// The seeds, the members, and the leaders that nodes name.
enum { MAXIMUM_PROBES = 3 * DQLC_MAXIMUM_ADDRESSES };
// The time limit of a probe grows up to this number of milliseconds.
enum { LONGEST_TIMEOUT = 5000 };
// The requests of one round, in the order of their IDs.
enum { ASK_LEADER, ASK_MEMBERS, ASK_OPEN, ASK_COUNT };

struct probe {
    char address[DQLC_ADDRESS_SIZE];
    enum { PAUSED, DIALING, ASKING } state;
    // The end of the pause, or the time limit for the state.
    int64_t until;
    // How long the node may be silent. This doubles each time that it runs out, because the node may only be far away.
    int64_t timeout;
    int64_t backoff;
    // Whether the last attempt has shown that the client and the node do not fit together.
    bool is_mismatch;
    struct dqlc_dial dial;
    // The connection, which stays open during a pause if the node has responded.
    struct dqlc_link *link;
    Dqlite__Response *responses[ASK_COUNT];
};

struct search {
    dqlite_client *client;
    size_t count;
    struct probe *probes[MAXIMUM_PROBES];
    // The most helpful error so far. It explains the failure if the search finds no leader.
    struct dqlc_error reason;
    bool has_response;
    // The probe whose node has said why it helps to elect no leader. That is the best reason.
    const struct probe *waiting;
};

static void forget_responses(struct probe *probe) {
    for (int index = 0; index < ASK_COUNT; index++) {
        dqlc_response_free(probe->responses[index]);
        probe->responses[index] = NULL;
    }
}

static void hang_up(struct probe *probe) {
    if (probe->dial.socket >= 0) close(probe->dial.socket);
    probe->dial.socket = -1;
    dqlc_link_close(probe->link);
    probe->link = NULL;
    forget_responses(probe);
}

// Adds an address to the search, or ends its pause if the last connection to it failed.
static void follow(struct search *search, const char *address) {
    struct dqlc_address parts;
    if (!dqlc_address_parse(address, &parts)) return;
    for (size_t index = 0; index < search->count; index++) {
        struct probe *probe = search->probes[index];
        if (strcmp(probe->address, address) != 0) continue;
        if (probe->state == PAUSED && !probe->link) probe->until = 0;
        return;
    }
    struct probe *probe = search->count < MAXIMUM_PROBES ? calloc(1, sizeof *probe) : NULL;
    if (!probe) return;
    strcpy(probe->address, address);
    probe->dial.socket = -1;
    probe->timeout = search->client->options[DQLITE_CLIENT_PROBE_TIMEOUT_MS];
    search->probes[search->count++] = probe;
}

static int ask(struct search *search, struct probe *probe, struct dqlc_error *error) {
    Dqlite__LeaderRequest leader = DQLITE__LEADER_REQUEST__INIT;
    Dqlite__ClusterRequest cluster = DQLITE__CLUSTER_REQUEST__INIT;
    Dqlite__OpenRequest open = DQLITE__OPEN_REQUEST__INIT;
    open.name = search->client->database;
    Dqlite__Request requests[ASK_COUNT] = {DQLITE__REQUEST__INIT, DQLITE__REQUEST__INIT, DQLITE__REQUEST__INIT};
    requests[ASK_LEADER].body_case = DQLITE__REQUEST__BODY_LEADER;
    requests[ASK_LEADER].leader = &leader;
    requests[ASK_MEMBERS].body_case = DQLITE__REQUEST__BODY_CLUSTER;
    requests[ASK_MEMBERS].cluster = &cluster;
    requests[ASK_OPEN].body_case = DQLITE__REQUEST__BODY_OPEN;
    requests[ASK_OPEN].open = &open;
    if (search->client->local_lag >= 0) {
        requests[ASK_OPEN].read_consistency = DQLITE__READ_CONSISTENCY__READ_CONSISTENCY_STALE;
    }
    for (int index = 0; index < ASK_COUNT; index++) {
        int status = dqlc_link_queue(probe->link, &requests[index], error);
        if (status != DQLITE_CLIENT_OK) return status;
    }
    probe->state = ASKING;
    probe->link->members_time = dqlc_now();
    probe->until = probe->link->members_time + probe->timeout;
    return DQLITE_CLIENT_OK;
}

// Returns DQLITE_CLIENT_OK when all responses of the round have arrived.
static int collect(struct probe *probe, struct dqlc_error *error) {
    while (!probe->responses[ASK_LEADER] || !probe->responses[ASK_MEMBERS] || !probe->responses[ASK_OPEN]) {
        Dqlite__Response *response;
        int status = dqlc_link_advance(probe->link, &response, error);
        if (status != DQLITE_CLIENT_OK) return status;
        uint64_t index = response->request_id + ASK_COUNT - 1 - probe->link->last_request_id;
        if (index >= ASK_COUNT || probe->responses[index]) {
            dqlc_response_free(response);
            return dqlc_fail(error, DQLITE_CLIENT_PROTOCOL_ERROR, "a request has two responses");
        }
        probe->responses[index] = response;
    }
    return DQLITE_CLIENT_OK;
}

// Connects and asks as far as possible without waiting. Returns DQLITE_CLIENT_OK at the end of a round.
static int proceed(struct search *search, struct probe *probe, bool is_ready, struct dqlc_error *error) {
    int64_t now = dqlc_now(), limit = now + probe->timeout;
    if (probe->state == PAUSED && now < probe->until) return DQLC_AGAIN;
    int status = DQLC_AGAIN;
    if (!probe->link && (probe->state == PAUSED || is_ready)) {
        status = probe->state == PAUSED ? dqlc_dial_start(&probe->dial, probe->address, error)
                                        : dqlc_dial_continue(&probe->dial, error);
        probe->state = DIALING;
        // Starting another lookup would not make a slow name server faster.
        probe->until = probe->dial.is_resolving ? INT64_MAX : limit;
        if (status == DQLITE_CLIENT_OK) {
            probe->link = dqlc_link_open(probe->dial.socket, probe->address, &search->client->transport, error);
            probe->dial.socket = -1;
            if (!probe->link) return error->code;
        }
    }
    if (probe->link) {
        if (is_ready) {
            probe->link->read_events = 0;
            // A handshake of TLS takes several round trips.
            probe->until = limit;
        }
        status = probe->state == ASKING ? DQLITE_CLIENT_OK : ask(search, probe, error);
        if (status == DQLITE_CLIENT_OK) status = collect(probe, error);
    }
    if (status != DQLC_AGAIN || now < probe->until) return status;
    int64_t timeout = probe->timeout;
    if (timeout < LONGEST_TIMEOUT) probe->timeout = 2 * timeout < LONGEST_TIMEOUT ? 2 * timeout : LONGEST_TIMEOUT;
    return dqlc_fail(
        error, DQLITE_CLIENT_CONNECTION_LOST,
        "the node did not respond within %lld ms; that limit grows from DQLITE_CLIENT_PROBE_TIMEOUT_MS",
        (long long)timeout);
}

static bool has_feature(const Dqlite__DatabaseResponse *opened, Dqlite__Feature feature) {
    for (size_t index = 0; index < opened->n_features; index++) {
        if (opened->features[index] == feature) return true;
    }
    return false;
}

static void remember_node(struct dqlc_link *link, const Dqlite__DatabaseResponse *opened) {
    link->round_trip = dqlc_now() - link->members_time;
    link->write_session = opened->exactly_once_session;
    link->cluster = opened->cluster_number;
    link->has_transparent_batches = has_feature(opened, DQLITE__FEATURE__FEATURE_TRANSPARENT_BATCHES);
    uint64_t interval = opened->heartbeat_interval_ms;
    link->heartbeat_interval = interval == 0 ? 0 : interval < 10 ? 10 : interval > 60000 ? 60000 : (int64_t)interval;
}

static bool fits_no_node(const struct search *search) {
    for (size_t index = 0; index < search->count; index++) {
        if (!search->probes[index]->is_mismatch) return false;
    }
    return true;
}

// Advances a probe. Returns DQLC_AGAIN unless it ends the search.
static int advance(struct search *search, struct probe *probe, bool is_ready) {
    dqlite_client *client = search->client;
    struct dqlc_error error;
    int status = proceed(search, probe, is_ready, &error);
    if (status == DQLC_AGAIN) return status;
    if (status == DQLITE_CLIENT_OK) {
        const Dqlite__Response *opened = probe->responses[ASK_OPEN];
        if (opened->body_case == DQLITE__RESPONSE__BODY_DATABASE) {
            // A node with this feature has all others that the client cannot do without.
            if (!has_feature(opened->database, DQLITE__FEATURE__FEATURE_SESSION_CONTENTS)) {
                return dqlc_fail(
                    &client->error, DQLITE_CLIENT_ERROR, "the node at %s is too old for this client; upgrade the node",
                    probe->address);
            }
            remember_node(probe->link, opened->database);
            client->link = probe->link;
            probe->link = NULL;
            dqlc_note_members(client, probe->responses[ASK_MEMBERS]);
            return DQLITE_CLIENT_OK;
        }
        status = opened->body_case == DQLITE__RESPONSE__BODY_FAILURE
                     ? dqlc_fail_remotely(&error, opened->failure)
                     : dqlc_fail(&error, DQLITE_CLIENT_PROTOCOL_ERROR, "a response does not match its request");
    }
    if (!dqlc_is_about_leader(&error)) {
        // If the leader cannot open the database, asking again would not help.
        client->error = error;
        client->error.outcome = DQLITE_CLIENT_NOT_COMMITTED;
        return status;
    }

    probe->is_mismatch = error.is_mismatch;
    if (fits_no_node(search)) {
        dqlc_fail(
            &client->error, DQLITE_CLIENT_NO_LEADER, "cannot use any node (%s: %s)", probe->address, error.message);
        client->error.is_mismatch = true;
        return client->error.code;
    }
    bool has_responded = status == DQLITE_CLIENT_LEADER_CHANGED;
    const Dqlite__Response *leader = has_responded ? probe->responses[ASK_LEADER] : NULL;
    const Dqlite__ServerResponse *server =
        leader && leader->body_case == DQLITE__RESPONSE__BODY_SERVER ? leader->server : NULL;
    if (search->waiting == probe) search->waiting = NULL;
    if (server && server->wait_reason[0]) {
        dqlc_fail(&search->reason, status, "%s: %s", probe->address, server->wait_reason);
        search->waiting = probe;
    } else if (!search->waiting && (has_responded || !search->has_response)) {
        dqlc_fail(&search->reason, status, "%s: %s", probe->address, error.message);
    }
    search->has_response |= has_responded;
    if (has_responded) {
        if (server) follow(search, server->address);
        forget_responses(probe);
        probe->backoff = 0;
        probe->until = dqlc_now() + dqlc_jitter(client, client->options[DQLITE_CLIENT_POLL_INTERVAL_MS]);
    } else {
        probe->until = dqlc_now() + dqlc_backoff(client, &probe->backoff);
    }
    // If a name stands for several nodes, ask another one next.
    if (!has_responded || probe->dial.endpoints.count > 1) hang_up(probe);
    probe->state = PAUSED;
    return DQLC_AGAIN;
}

static int run(struct search *search) {
    dqlite_client *client = search->client;
    struct pollfd sockets[MAXIMUM_PROBES + 1] = {{0}};
    for (;;) {
        for (size_t index = 0; index < search->count; index++) {
            int status = advance(search, search->probes[index], sockets[index].revents != 0);
            if (status != DQLC_AGAIN) return status;
        }
        if (dqlc_is_interrupted(client)) {
            return dqlc_fail(&client->error, DQLITE_CLIENT_INTERRUPTED, "interrupted");
        }
        int64_t until = client->call.deadline;
        if (dqlc_now() >= until) {
            return dqlc_fail(
                &client->error, DQLITE_CLIENT_NO_LEADER, "no leader was found in time (%s)" DQLC_CALL_LIMIT,
                search->reason.message);
        }
        for (size_t index = 0; index < search->count; index++) {
            struct probe *probe = search->probes[index];
            sockets[index] = (struct pollfd){probe->dial.socket, probe->dial.is_resolving ? POLLIN : POLLOUT, 0};
            if (probe->state == ASKING) sockets[index] = dqlc_link_pollfd(probe->link);
            if (probe->state == ASKING && !probe->link->read_events) until = 0;
            if (probe->until < until) until = probe->until;
        }
        dqlc_wait(client, sockets, search->count, until);
        sockets[search->count].revents = 0;
    }
}

// Lets the seeds respond before the other members, and all of them before the one that has just failed.
static void prefer_seeds(struct search *search, size_t seed_count) {
    const dqlite_client *client = search->client;
    int64_t now = dqlc_now(), pause = client->options[DQLITE_CLIENT_POLL_INTERVAL_MS];
    for (size_t index = 0; index < search->count; index++) {
        struct probe *probe = search->probes[index];
        if (index >= seed_count) probe->until = now + pause;
        if (search->count > 1 && strcmp(probe->address, client->avoided) == 0) probe->until = now + 4 * pause;
    }
}

int dqlc_search(dqlite_client *client) {
    struct search search = {.client = client, .reason.message = "no node has responded"};
    if (client->local_lag < 0) follow(&search, client->hint);
    client->hint[0] = 0;
    for (size_t index = 0; index < client->seeds.count; index++) follow(&search, client->seeds.items[index]);
    size_t seed_count = search.count;
    for (size_t index = 0; index < client->members.count; index++) follow(&search, client->members.items[index]);
    if (client->local_lag >= 0) prefer_seeds(&search, seed_count);
    int status = search.count > 0 ? run(&search) : dqlc_fail_memory(&client->error);
    for (size_t index = 0; index < search.count; index++) {
        hang_up(search.probes[index]);
        free(search.probes[index]);
    }
    return status;
}
