// The life of a client, and its settings.
#include "internal.h"

#include <errno.h>
#include <unistd.h>

// The times in milliseconds are the defaults of DqliteClientConfiguration in Swift.
static const int64_t default_options[DQLC_OPTION_COUNT] = {
    [DQLITE_CLIENT_CALL_TIMEOUT_MS] = 5000,  [DQLITE_CLIENT_PROBE_TIMEOUT_MS] = 500,
    [DQLITE_CLIENT_POLL_INTERVAL_MS] = 50,   [DQLITE_CLIENT_LIVENESS_TIMEOUT_MS] = 1000,
    [DQLITE_CLIENT_INITIAL_BACKOFF_MS] = 50, [DQLITE_CLIENT_MAXIMUM_BACKOFF_MS] = 1000,
    [DQLITE_CLIENT_BUSY_POLL_US] = 100,
};

const char *dqlite_client_version(void) {
    return DQLITE_CLIENT_VERSION;
}

// Sets up the state that belongs to one process.
static bool bind_to_process(dqlite_client *client) {
    client->process = getpid();
    client->random = (uint64_t)dqlc_now() ^ (uintptr_t)client ^ (uint64_t)client->process << 32;
    int wake[2];
    if (dqlc_socket_pair(wake) != 0) return false;
    memcpy(client->wake, wake, sizeof wake);
    return true;
}

static void close_wake(dqlite_client *client) {
    for (int index = 0; index < 2; index++) {
        if (client->wake[index] >= 0) close(client->wake[index]);
        client->wake[index] = -1;
    }
}

void dqlc_adopt(dqlite_client *client) {
    if (!client->is_open || client->process == getpid()) return;
    bool is_intact = dqlc_heartbeats_abandon(client);
    if (client->link && is_intact) {
        dqlc_stream_abandon(&client->link->stream);
        dqlc_link_close(client->link);
    } else if (client->link) {
        // The memory of the connection is in an unknown state, so it cannot be freed.
        close(client->link->stream.socket);
    }
    client->link = NULL;
    close_wake(client);
    // Without these sockets, an interrupt takes effect when the current wait ends.
    bind_to_process(client);
}

int dqlite_client_open(const char *addresses, const char *database, dqlite_client **result) {
    dqlite_client *client = *result = calloc(1, sizeof *client);
    if (!client) return DQLITE_CLIENT_NO_RESOURCES;
    client->references = 1;
    client->wake[0] = client->wake[1] = -1;
    client->local_lag = -1;
    client->session = ++client->last_session_id;
    atomic_init(&client->is_interrupted, false);
    memcpy(client->options, default_options, sizeof default_options);

    // Programs often pass the result of getenv().
    int status = dqlc_addresses_parse(addresses ? addresses : "", &client->seeds, &client->error);
    if (status != DQLITE_CLIENT_OK) return status;
    if (!database || !*database) return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "the database has no name");
    client->database = strdup(database);
    if (!client->database) return dqlc_fail_memory(&client->error);
    if (!bind_to_process(client)) {
        return dqlc_fail_errno(&client->error, DQLITE_CLIENT_NO_RESOURCES, "cannot create a socket", errno);
    }
    client->is_open = true;
    return DQLITE_CLIENT_OK;
}

void dqlite_client_close(dqlite_client *client) {
    if (!client) return;
    dqlc_disconnect(client);
    dqlc_heartbeats_stop(client);
    close_wake(client);
    client->is_open = false;
    dqlc_release(client);
}

void dqlc_release(dqlite_client *client) {
    if (--client->references > 0) return;
    if (client->transport.release) client->transport.release(client->transport.context);
    free(client->renewal.setup);
    free(client->database);
    free(client);
}

void dqlc_disconnect(dqlite_client *client) {
    dqlc_lock(client);
    if (client->link && client->local_lag >= 0) strcpy(client->avoided, client->link->address);
    dqlc_link_close(client->link);
    client->link = NULL;
    dqlc_unlock(client);
}

int dqlc_enter(dqlite_client *client) {
    if (!client->is_open) return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "the client is not open");
    if (client->lacks_tls) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "dqlite_client_set_tls() has failed for this client");
    }
    int64_t deadline = dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS];
    client->call.deadline = deadline;
    int status = dqlc_receive_unread(client);
    if (status != DQLITE_CLIENT_OK) return status;
    if (client->keeps_all_unread) deadline = dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS];
    dqlc_end_watch(client);
    // The calls of a callback are parts of one call.
    if (!client->callback.is_active) atomic_store(&client->is_interrupted, false);
    client->call = (struct dqlc_call){.deadline = deadline};
    return DQLITE_CLIENT_OK;
}

int dqlite_client_set_option(dqlite_client *client, int option, int64_t value) {
    if (option < 0 || option >= DQLC_OPTION_COUNT) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "unknown option %d", option);
    }
    bool is_short = option == DQLITE_CLIENT_BUSY_POLL_US;
    bool is_switch = option >= DQLITE_CLIENT_HEARTBEATS;
    int minimum = is_short || is_switch ? 0 : 1, maximum = is_switch ? 1 : is_short ? 1000 : INT32_MAX;
    if (value < minimum || value > maximum) {
        const char *unit = is_switch ? "" : is_short ? " microseconds" : " milliseconds";
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "invalid value %lld for option %d: expected %d to %d%s",
            (long long)value, option, minimum, maximum, unit);
    }
    if (option == DQLITE_CLIENT_SESSION && value != client->options[option]) {
        int status = dqlc_replace_session(client);
        if (status != DQLITE_CLIENT_OK) return status;
        free(client->renewal.setup);
        client->renewal.setup = NULL;
    }
    client->options[option] = value;
    return DQLITE_CLIENT_OK;
}

int dqlite_client_set_transport(
    dqlite_client *client, void *context, dqlite_client_open_hook *open, dqlite_client_read_hook *read,
    dqlite_client_write_hook *write, dqlite_client_close_hook *close) {
    if (!open || !read || !write || !close) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a transport needs all four hooks");
    }
    dqlc_adopt(client);
    if (client->link) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "the client is connected; set the transport first");
    }
    if (client->transport.release) client->transport.release(client->transport.context);
    client->transport = (struct dqlc_transport){context, open, read, write, close, NULL, NULL};
    client->lacks_tls = false;
    return DQLITE_CLIENT_OK;
}
