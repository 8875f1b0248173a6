#include "lossy.h"

#include <errno.h>
#include <sys/socket.h>

_Atomic enum loss loss;
const char *marker;
dqlite_client *impatient;
bool is_only_late;
static _Atomic int last_socket;

static char *find(const void *bytes, size_t size, const char *text) {
    for (size_t index = 0; index + strlen(text) <= size; index++) {
        if (memcmp((const char *)bytes + index, text, strlen(text)) == 0) return (char *)bytes + index;
    }
    return NULL;
}

static void *lossy_open(void *context, int socket, const char *address) {
    (void)context, (void)address;
    return (void *)(intptr_t)socket;
}

static int64_t lossy_read(void *stream, void *bytes, size_t size) {
    ssize_t count = recv((int)(intptr_t)stream, bytes, size, loss == NEXT_BYTES ? MSG_PEEK : 0);
    if (count < 0) return errno == EAGAIN ? DQLITE_CLIENT_WANT_READ : DQLITE_CLIENT_IO_FAILED;
    if (loss != NEXT_BYTES) return count;
    loss = NOTHING;
    if (impatient) dqlite_client_interrupt(impatient);
    return is_only_late ? DQLITE_CLIENT_WANT_READ : DQLITE_CLIENT_IO_FAILED;
}

static int64_t lossy_write(void *stream, const void *bytes, size_t size) {
    last_socket = (int)(intptr_t)stream;
    bool is_marked = find(bytes, size, marker ? marker : "--~");
    if (is_marked && loss == REQUEST) shutdown((int)(intptr_t)stream, SHUT_RDWR);
    if (is_marked) loss = loss == RESPONSE ? NEXT_BYTES : NOTHING;
    ssize_t count = send((int)(intptr_t)stream, bytes, size, 0);
    return count >= 0 ? count : errno == EAGAIN ? DQLITE_CLIENT_WANT_WRITE : DQLITE_CLIENT_IO_FAILED;
}

static void lossy_close(void *stream) {
    (void)stream;
}

void make_lossy(dqlite_client *client) {
    OK(dqlite_client_set_transport(client, NULL, lossy_open, lossy_read, lossy_write, lossy_close));
}

void cut_connection(void) {
    CHECK(shutdown(last_socket, SHUT_RDWR) == 0);
}
