// Heartbeats, which show the node that a process in a transaction is not frozen.
//
// During a call, the calling thread sends them. Between calls, a thread of the client does. A mutex keeps the two
// apart.
#include "internal.h"

#include <errno.h>
#include <pthread.h>
#include <unistd.h>

// The longest time in milliseconds for which the thread does not look at the connection.
enum { LONGEST_SLEEP = 250 };

struct dqlc_heartbeats {
    dqlite_client *client;
    pthread_t thread;
    pthread_mutex_t mutex;
    // The thread ends when the first socket is readable.
    int stop[2];
};

void dqlc_lock(dqlite_client *client) {
    if (client->lock_depth++ > 0) return;
    dqlc_adopt(client);
    if (client->heartbeats) pthread_mutex_lock(&client->heartbeats->mutex);
}

void dqlc_unlock(dqlite_client *client) {
    if (--client->lock_depth == 0 && client->heartbeats) pthread_mutex_unlock(&client->heartbeats->mutex);
}

int dqlc_run_hook(dqlite_client *client) {
    pthread_mutex_t *mutex = client->lock_depth > 0 && client->heartbeats ? &client->heartbeats->mutex : NULL;
    if (mutex) pthread_mutex_unlock(mutex);
    int result = client->hook(client->hook_context);
    if (mutex) pthread_mutex_lock(mutex);
    return result;
}

int64_t dqlc_heartbeat(struct dqlc_link *link) {
    if (!link || !link->needs_heartbeats) return INT64_MAX;
    if (dqlc_now() < link->next_heartbeat) return link->next_heartbeat;
    // Any bytes count as a heartbeat, so the output does not grow if the node does not read it.
    if (link->output.start == link->output.end) {
        Dqlite__GrantRequest grant = DQLITE__GRANT_REQUEST__INIT;
        Dqlite__Request request = DQLITE__REQUEST__INIT;
        request.body_case = DQLITE__REQUEST__BODY_GRANT;
        request.grant = &grant;
        struct dqlc_error ignored;
        dqlc_link_queue(link, &request, &ignored);
    }
    // If the connection is broken, the next read reports it.
    dqlc_link_flush(link);
    return link->next_heartbeat = dqlc_now() + link->heartbeat_interval;
}

static void *beat(void *argument) {
    struct dqlc_heartbeats *heartbeats = argument;
    struct pollfd stop = {.fd = heartbeats->stop[0], .events = POLLIN};
    int64_t pause;
    do {
        pthread_mutex_lock(&heartbeats->mutex);
        pause = dqlc_heartbeat(heartbeats->client->link) - dqlc_now();
        pthread_mutex_unlock(&heartbeats->mutex);
    } while (poll(&stop, 1, pause < 0 ? 0 : pause < LONGEST_SLEEP ? (int)pause : LONGEST_SLEEP) <= 0);
    return NULL;
}

static void release(dqlite_client *client) {
    close(client->heartbeats->stop[0]);
    close(client->heartbeats->stop[1]);
    free(client->heartbeats);
    client->heartbeats = NULL;
}

int dqlc_heartbeats_start(dqlite_client *client) {
    dqlc_adopt(client);
    if (client->heartbeats) return DQLITE_CLIENT_OK;
    struct dqlc_heartbeats *heartbeats = calloc(1, sizeof *heartbeats);
    if (!heartbeats) return dqlc_fail_memory(&client->error);
    heartbeats->client = client;
    if (dqlc_socket_pair(heartbeats->stop) != 0) {
        int number = errno;
        free(heartbeats);
        return dqlc_fail_errno(&client->error, DQLITE_CLIENT_NO_RESOURCES, "cannot create a socket", number);
    }
    client->heartbeats = heartbeats;
    int status = pthread_mutex_init(&heartbeats->mutex, NULL);
    if (status == 0) {
        status = dqlc_start_thread(&heartbeats->thread, beat, heartbeats);
        if (status == 0) return DQLITE_CLIENT_OK;
        pthread_mutex_destroy(&heartbeats->mutex);
    }
    release(client);
    return dqlc_fail_errno(&client->error, DQLITE_CLIENT_NO_RESOURCES, "cannot start a thread for heartbeats", status);
}

void dqlc_heartbeats_stop(dqlite_client *client) {
    struct dqlc_heartbeats *heartbeats = client->heartbeats;
    if (!heartbeats) return;
    dqlc_stream_write(&(struct dqlc_stream){.socket = heartbeats->stop[1]}, "", 1);
    pthread_join(heartbeats->thread, NULL);
    pthread_mutex_destroy(&heartbeats->mutex);
    release(client);
}

bool dqlc_heartbeats_abandon(dqlite_client *client) {
    if (!client->heartbeats) return true;
    bool was_idle = pthread_mutex_trylock(&client->heartbeats->mutex) == 0;
    if (was_idle) pthread_mutex_unlock(&client->heartbeats->mutex);
    release(client);
    return was_idle;
}
