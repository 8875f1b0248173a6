#include "mock.h"
#include "support.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static bool receive(struct mock *mock, int socket, uint8_t *bytes, size_t size) {
    if (size > 0 && recv(socket, bytes, size, MSG_WAITALL) != (ssize_t)size) return false;
    for (size_t index = 0; index < size; index++) bytes[index] ^= mock->key;
    return true;
}

static bool transmit(struct mock *mock, int socket, uint8_t *bytes, size_t size) {
    for (size_t index = 0; index < size; index++) bytes[index] ^= mock->key;
    return send(socket, bytes, size, MSG_NOSIGNAL) == (ssize_t)size;
}

static void transmit_response(struct mock *mock, int socket, const Dqlite__Response *response) {
    uint8_t bytes[4096];
    size_t size = dqlite__response__pack(response, bytes + 2);
    bytes[0] = (uint8_t)(size | 0x80);
    bytes[1] = (uint8_t)(size >> 7);
    transmit(mock, socket, bytes, 2 + size);
}

static void respond_to_open(struct mock *mock, int socket, const Dqlite__Request *request) {
    Dqlite__DatabaseResponse database = DQLITE__DATABASE_RESPONSE__INIT;
    database.n_features = 1;
    database.features = (Dqlite__Feature[]){DQLITE__FEATURE__FEATURE_SESSION_CONTENTS};
    Dqlite__Response response = DQLITE__RESPONSE__INIT;
    response.request_id = request->request_id;
    response.body_case = DQLITE__RESPONSE__BODY_DATABASE;
    response.database = &database;
    transmit_response(mock, socket, &response);
}

static void respond_normally(struct mock *mock, int socket, const Dqlite__Request *request) {
    if (request->body_case == DQLITE__REQUEST__BODY_OPEN) respond_to_open(mock, socket, request);
    // By the number of the request: the number of its response. All responses are empty messages.
    static const uint8_t kinds[] = {[12] = 28, [20] = 21, [24] = 25, [27] = 28, [28] = 26, [29] = 27, [36] = 23};
    unsigned kind = request->body_case < sizeof kinds ? kinds[request->body_case] : 0;
    if (request->body_case == DQLITE__REQUEST__BODY_RESUME_SESSION) kind = DQLITE__RESPONSE__BODY_EMPTY;
    uint64_t id = request->request_id;
    uint8_t bytes[] = {6, 0x08, (uint8_t)(id | 0x80), (uint8_t)(id >> 7), (uint8_t)(kind << 3 | 2), 1, 0};
    if (kind) transmit(mock, socket, bytes, sizeof bytes);
}

static bool transmit_bytes(struct mock *mock, int socket, uint64_t id) {
    uint8_t *bytes = malloc(mock->size);
    for (size_t index = 0; index < mock->size; index++) {
        bytes[index] = mock->bytes[index] == 0x7e ? (uint8_t)id : (uint8_t)mock->bytes[index];
    }
    bool is_sent = transmit(mock, socket, bytes, mock->size);
    free(bytes);
    return is_sent;
}

// Returns whether the connection continues.
static bool handle(struct mock *mock, int socket, const Dqlite__Request *request) {
    if (request->body_case == DQLITE__REQUEST__BODY_LEADER) mock->pings++;
    if (request->body_case == DQLITE__REQUEST__BODY_EXEC_SQL) mock->exec_session = request->session_id;
    mock->early += request->accepts_early_response;
    bool matches = request->body_case == mock->kind &&
                   (!mock->sql || strncmp(request->exec_sql->sql, mock->sql, strlen(mock->sql)) == 0);
    if (!matches || (++mock->requests > mock->times && mock->times > 0)) {
        respond_normally(mock, socket, request);
        return true;
    }
    mock->session = request->session_id;
    mock->timeout = (int)request->timeout_ms;
    if (mock->failure.code) {
        Dqlite__Response response = DQLITE__RESPONSE__INIT;
        response.request_id = request->request_id;
        response.body_case = DQLITE__RESPONSE__BODY_FAILURE;
        response.failure = &mock->failure;
        transmit_response(mock, socket, &response);
    }
    while (mock->bytes && transmit_bytes(mock, socket, request->request_id) && mock->afterward == REPEAT) continue;
    uint8_t byte;
    while (mock->afterward == STALL && receive(mock, socket, &byte, 1)) continue;
    return mock->afterward == CONTINUE;
}

static void serve(struct mock *mock, int socket) {
    uint8_t bytes[128];
    if (!receive(mock, socket, bytes, 8)) return;
    CHECK(memcmp(bytes, "dqlitep1", 8) == 0);
    for (uint8_t size; receive(mock, socket, &size, 1);) {
        // Leave a long request unread, so that the client writes to a closed socket.
        if (size >= sizeof bytes || !receive(mock, socket, bytes, size)) return;
        Dqlite__Request *request = dqlite__request__unpack(NULL, size, bytes);
        CHECK(request != NULL);
        bool continues = handle(mock, socket, request);
        dqlite__request__free_unpacked(request, NULL);
        if (!continues) return;
    }
}

static void *run(void *argument) {
    struct mock *mock = argument;
    while (!mock->is_stopping) {
        if (poll(&(struct pollfd){mock->listener, POLLIN, 0}, 1, 2) != 1) continue;
        int socket = accept(mock->listener, NULL, NULL), on = 1;
        if (socket < 0) continue;
        setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        serve(mock, socket);
        close(socket);
        mock->closed++;
    }
    return NULL;
}

void mock_start(struct mock *mock) {
    mock->listener = socket(mock->path ? AF_UNIX : AF_INET, SOCK_STREAM, 0);
    if (mock->path) {
        struct sockaddr_un address = {.sun_family = AF_UNIX};
        snprintf(address.sun_path, sizeof address.sun_path, "%s", mock->path);
        CHECK(bind(mock->listener, (struct sockaddr *)&address, sizeof address) == 0);
        snprintf(mock->address, sizeof mock->address, "%s", mock->path);
    } else {
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        socklen_t size = sizeof address;
        CHECK(bind(mock->listener, (struct sockaddr *)&address, size) == 0);
        CHECK(getsockname(mock->listener, (struct sockaddr *)&address, &size) == 0);
        snprintf(mock->address, sizeof mock->address, "127.0.0.1:%d", ntohs(address.sin_port));
    }
    CHECK(listen(mock->listener, 16) == 0);
    CHECK(pthread_create(&mock->thread, NULL, run, mock) == 0);
}

void mock_stop(struct mock *mock) {
    mock->is_stopping = true;
    pthread_join(mock->thread, NULL);
    close(mock->listener);
    if (mock->path) unlink(mock->path);
}
