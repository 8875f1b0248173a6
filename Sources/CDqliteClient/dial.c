// Looks up host names and connects sockets, without blocking.
#include "internal.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/un.h>
#include <unistd.h>

static void resolve(const struct dqlc_address *address, int flags, struct dqlc_endpoints *endpoints) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV}, *list;
    endpoints->status = getaddrinfo(address->host, address->port, &hints, &list);
    if (endpoints->status != 0) return;
    for (struct addrinfo *item = list; item && endpoints->count < DQLC_MAXIMUM_ENDPOINTS; item = item->ai_next) {
        memcpy(&endpoints->items[endpoints->count], item->ai_addr, item->ai_addrlen);
        endpoints->sizes[endpoints->count++] = item->ai_addrlen;
    }
    freeaddrinfo(list);
}

// getaddrinfo has no time limit, so it runs on a thread. The thread shares no memory with the client, and sends its
// result through a socket. The client can therefore abandon it at any time.
struct lookup {
    struct dqlc_address address;
    struct dqlc_stream result;
};

static void *look_up(void *argument) {
    struct lookup *lookup = argument;
    struct dqlc_endpoints endpoints = {0};
    resolve(&lookup->address, 0, &endpoints);
    // The result fits into the buffer of the socket.
    dqlc_stream_write(&lookup->result, &endpoints, sizeof endpoints);
    dqlc_stream_close(&lookup->result);
    free(lookup);
    return NULL;
}

static int start_lookup(struct dqlc_dial *dial, const struct dqlc_address *address, struct dqlc_error *error) {
    int sockets[2];
    if (dqlc_socket_pair(sockets) != 0) {
        return dqlc_fail_errno(error, DQLITE_CLIENT_NO_RESOURCES, "cannot create a socket", errno);
    }
    dial->socket = sockets[0];
    dial->is_resolving = true;
    dial->bytes_resolved = 0;
    int status = ENOMEM;
    pthread_t thread;
    struct lookup *lookup = malloc(sizeof *lookup);
    if (lookup) {
        *lookup = (struct lookup){*address, {.socket = sockets[1]}};
        status = dqlc_start_thread(&thread, look_up, lookup);
    }
    if (status == 0) {
        pthread_detach(thread);
        return DQLC_AGAIN;
    }
    free(lookup);
    close(sockets[1]);
    return dqlc_fail_errno(error, DQLITE_CLIENT_NO_RESOURCES, "cannot start a thread to look up the host", status);
}

// `failure` is the errno value of the previous endpoint.
static int connect_next(struct dqlc_dial *dial, int failure, struct dqlc_error *error) {
    while (dial->tried++ < dial->endpoints.count) {
        unsigned index = dial->next++ % dial->endpoints.count;
        const struct sockaddr_storage *endpoint = &dial->endpoints.items[index];
        if (dial->socket >= 0) close(dial->socket);
        dial->socket = dqlc_socket(endpoint->ss_family);
        if (dial->socket >= 0) {
            int on = 1;
            if (endpoint->ss_family != AF_UNIX) setsockopt(dial->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
            if (connect(dial->socket, (const struct sockaddr *)endpoint, dial->endpoints.sizes[index]) == 0) {
                return DQLITE_CLIENT_OK;
            }
            if (errno == EINPROGRESS || errno == EINTR) return DQLC_AGAIN;
        }
        failure = errno;
    }
    return dqlc_fail_errno(error, DQLITE_CLIENT_CONNECTION_LOST, "cannot connect", failure);
}

int dqlc_dial_start(struct dqlc_dial *dial, const char *text, struct dqlc_error *error) {
    *dial = (struct dqlc_dial){.socket = -1, .next = dial->next};
    struct dqlc_address address;
    if (!dqlc_address_parse(text, &address)) return dqlc_fail(error, DQLITE_CLIENT_MISUSE, "invalid address");
    if (address.port[0] == 0) {
        struct sockaddr_un path = {.sun_family = AF_UNIX};
        memcpy(path.sun_path, address.host, sizeof path.sun_path);
        memcpy(&dial->endpoints.items[0], &path, sizeof path);
        dial->endpoints.sizes[dial->endpoints.count++] = sizeof path;
    } else {
        resolve(&address, AI_NUMERICHOST, &dial->endpoints);
        if (dial->endpoints.status != 0) return start_lookup(dial, &address, error);
    }
    return connect_next(dial, EADDRNOTAVAIL, error);
}

int dqlc_dial_continue(struct dqlc_dial *dial, struct dqlc_error *error) {
    if (!dial->is_resolving) {
        int failure = 0;
        socklen_t size = sizeof failure;
        if (getsockopt(dial->socket, SOL_SOCKET, SO_ERROR, &failure, &size) != 0) failure = errno;
        return failure == 0 ? DQLITE_CLIENT_OK : connect_next(dial, failure, error);
    }
    struct dqlc_stream result = {.socket = dial->socket};
    size_t missing = sizeof dial->endpoints - dial->bytes_resolved;
    int64_t count = dqlc_stream_read(&result, (char *)&dial->endpoints + dial->bytes_resolved, missing);
    if (count == DQLITE_CLIENT_WANT_READ) return DQLC_AGAIN;
    if (count <= 0) return dqlc_fail(error, DQLITE_CLIENT_CONNECTION_LOST, "cannot look up the host");
    dial->bytes_resolved += (size_t)count;
    if ((size_t)count < missing) return DQLC_AGAIN;
    dial->is_resolving = false;
    if (dial->endpoints.status == 0) return connect_next(dial, EADDRNOTAVAIL, error);
    return dqlc_fail(
        error, DQLITE_CLIENT_CONNECTION_LOST, "cannot look up the host: %s", gai_strerror(dial->endpoints.status));
}
