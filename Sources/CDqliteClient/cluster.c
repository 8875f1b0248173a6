// Requests about the cluster.
#include "internal.h"

// The age in milliseconds at which the client asks for the members again.
enum { MAXIMUM_LIST_AGE = 5000 };

struct dqlite_client_members {
    Dqlite__Response *response;
};

void dqlc_refresh_members(dqlite_client *client) {
    if (!client->link || dqlc_now() - client->link->members_time < MAXIMUM_LIST_AGE) return;
    client->link->members_time = dqlc_now();
    Dqlite__ClusterRequest cluster = DQLITE__CLUSTER_REQUEST__INIT;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_CLUSTER;
    request.cluster = &cluster;
    dqlc_notify(client, &request);
}

void dqlc_note_members(dqlite_client *client, const Dqlite__Response *response) {
    if (response->body_case != DQLITE__RESPONSE__BODY_SERVERS || response->servers->n_servers == 0) return;
    // An earlier response may have been slow only because the node was busy.
    int64_t round_trip = dqlc_now() - client->link->members_time;
    if (round_trip < client->link->round_trip) client->link->round_trip = round_trip;
    struct dqlc_addresses *members = &client->members;
    members->count = 0;
    for (size_t index = 0; index < response->servers->n_servers && members->count < DQLC_MAXIMUM_ADDRESSES; index++) {
        const char *address = response->servers->servers[index]->address;
        if (strlen(address) < DQLC_ADDRESS_SIZE) strcpy(members->items[members->count++], address);
    }
}

// Sends a request that changes nothing. The caller frees the response.
static int
ask(dqlite_client *client, Dqlite__Request *request, Dqlite__Response__BodyCase expected, Dqlite__Response **response) {
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    return dqlc_run(client, request, (struct dqlc_sql_traits){.only_reads = true}, expected, response);
}

const char *dqlite_client_leader_address(const dqlite_client *client) {
    return client->link ? client->link->address : NULL;
}

int dqlite_client_list_members(dqlite_client *client, dqlite_client_members **result) {
    *result = NULL;
    Dqlite__ClusterRequest cluster = DQLITE__CLUSTER_REQUEST__INIT;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.body_case = DQLITE__REQUEST__BODY_CLUSTER;
    request.cluster = &cluster;
    dqlite_client_members *members = malloc(sizeof *members);
    if (!members) return dqlc_fail_memory(&client->error);
    int status = ask(client, &request, DQLITE__RESPONSE__BODY_SERVERS, &members->response);
    if (status == DQLITE_CLIENT_OK) *result = members;
    if (status != DQLITE_CLIENT_OK) free(members);
    return status;
}

void dqlite_client_members_free(dqlite_client_members *members) {
    if (members) dqlc_response_free(members->response);
    free(members);
}

int dqlite_client_members_count(const dqlite_client_members *members) {
    return (int)members->response->servers->n_servers;
}

static const Dqlite__Server *member(const dqlite_client_members *members, int index) {
    if (index < 0 || index >= dqlite_client_members_count(members)) return NULL;
    return members->response->servers->servers[index];
}

uint64_t dqlite_client_members_id(const dqlite_client_members *members, int index) {
    const Dqlite__Server *server = member(members, index);
    return server ? server->server_id : 0;
}

const char *dqlite_client_members_address(const dqlite_client_members *members, int index) {
    const Dqlite__Server *server = member(members, index);
    return server ? server->address : NULL;
}

int dqlite_client_members_role(const dqlite_client_members *members, int index) {
    const Dqlite__Server *server = member(members, index);
    return server ? (int)server->role : -1;
}
