// Reads and writes sockets, directly or through a transport, and never raises SIGPIPE.
#include "internal.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

#ifdef __APPLE__

// Darwin sets flags only on existing sockets, but it can disable SIGPIPE for a socket.
enum { SOCKET_TYPE = SOCK_STREAM, SEND_FLAGS = 0 };

static void configure(int socket) {
    int on = 1;
    fcntl(socket, F_SETFD, FD_CLOEXEC);
    fcntl(socket, F_SETFL, O_NONBLOCK);
    setsockopt(socket, SOL_SOCKET, SO_NOSIGPIPE, &on, sizeof on);
}

#define WITHOUT_SIGPIPE(statement) statement

#else

enum { SOCKET_TYPE = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, SEND_FLAGS = MSG_NOSIGNAL };

static void configure(int socket) {
    (void)socket;
}

// TLS libraries call write(), which has no flag against SIGPIPE. So block the signal, and discard it unless it was
// already pending.
struct signals {
    sigset_t sigpipe, previous;
    bool was_pending;
};

static void block_sigpipe(struct signals *signals) {
    sigset_t pending;
    sigemptyset(&signals->sigpipe);
    sigaddset(&signals->sigpipe, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &signals->sigpipe, &signals->previous);
    signals->was_pending = sigpending(&pending) == 0 && sigismember(&pending, SIGPIPE) == 1;
}

static void restore_sigpipe(const struct signals *signals) {
    struct timespec immediately = {0};
    while (!signals->was_pending && sigtimedwait(&signals->sigpipe, NULL, &immediately) < 0 && errno == EINTR) continue;
    pthread_sigmask(SIG_SETMASK, &signals->previous, NULL);
}

#define WITHOUT_SIGPIPE(statement)                                                                                     \
    do {                                                                                                               \
        struct signals signals;                                                                                        \
        block_sigpipe(&signals);                                                                                       \
        statement;                                                                                                     \
        restore_sigpipe(&signals);                                                                                     \
    } while (0)

#endif

int dqlc_socket(int family) {
    int result = socket(family, SOCKET_TYPE, 0);
    if (result >= 0) configure(result);
    return result;
}

int dqlc_socket_pair(int sockets[2]) {
    if (socketpair(AF_UNIX, SOCKET_TYPE, 0, sockets) != 0) return -1;
    configure(sockets[0]);
    configure(sockets[1]);
    return 0;
}

static int64_t result_of(ssize_t count, int64_t wait) {
    if (count >= 0) return count;
    return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR ? wait : DQLITE_CLIENT_IO_FAILED;
}

int64_t dqlc_stream_read(struct dqlc_stream *stream, void *bytes, size_t size) {
    if (!stream->stream) return result_of(recv(stream->socket, bytes, size, 0), DQLITE_CLIENT_WANT_READ);
    int64_t count;
    WITHOUT_SIGPIPE(count = stream->transport->read(stream->stream, bytes, size));
    return count <= (int64_t)size ? count : DQLITE_CLIENT_IO_FAILED;
}

int64_t dqlc_stream_write(struct dqlc_stream *stream, const void *bytes, size_t size) {
    if (!stream->stream) return result_of(send(stream->socket, bytes, size, SEND_FLAGS), DQLITE_CLIENT_WANT_WRITE);
    int64_t count;
    WITHOUT_SIGPIPE(count = stream->transport->write(stream->stream, bytes, size));
    return count <= (int64_t)size ? count : DQLITE_CLIENT_IO_FAILED;
}

bool dqlc_stream_open(struct dqlc_stream *stream, const char *address) {
    if (!stream->transport->open) return true;
    WITHOUT_SIGPIPE(stream->stream = stream->transport->open(stream->transport->context, stream->socket, address));
    return stream->stream != NULL;
}

void dqlc_stream_close(struct dqlc_stream *stream) {
    if (stream->stream) WITHOUT_SIGPIPE(stream->transport->close(stream->stream));
    if (stream->socket < 0) return;
    shutdown(stream->socket, SHUT_RDWR);
    close(stream->socket);
}

void dqlc_stream_abandon(struct dqlc_stream *stream) {
    close(stream->socket);
    stream->socket = -1;
}
