// TCP between the machines, in shared memory and without blocking. No byte reaches a real network.
#include "system.h"

#include <netdb.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

static char *window_of(struct socket *socket) {
    return world->windows[socket - world->sockets];
}

static struct socket *add_socket(int machine) {
    int index = 0;
    while (index < world->socket_count && world->sockets[index].state != UNUSED) index++;
    if (index == SOCKETS) stop("the processes have more than %d sockets", SOCKETS);
    if (index == world->socket_count) world->socket_count++;
    world->sockets[index] = (struct socket){.state = NEW, .machine = machine, .end_due = NEVER};
    return &world->sockets[index];
}

static int open_socket(struct socket *socket) {
    int number = add_descriptor((struct descriptor){.kind = SOCKET, .socket = socket});
    socket->references = 1;
    if (number < 0) socket_close(socket);
    return number;
}

static int machine_at(const struct sockaddr_in *address) {
    if (world->is_alone) return ntohl(address->sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET ? 0 : -1;
    uint32_t number = ntohl(address->sin_addr.s_addr) - (INADDR_LOOPBACK - 1);
    return number < MACHINES ? (int)number : -1;
}

static in_port_t next_port(void) {
    return htons(32768 + world->last_port++ % 28000);
}

static bool is_open(int from, int to) {
    return !world->links[from][to].is_cut;
}

static bool responds(int machine, int to) {
    return is_open(to, machine) && is_open(machine, to) && !world->machines[machine].is_off;
}

static instant arrival(int from, int to) {
    instant delay = from == to ? 0 : world->links[from][to].delay;
    // A long delay keeps the gaps between messages, such as that between an acknowledgment and the next election.
    instant jitter = earlier(delay / 2, 50 * MILLISECOND);
    return world->now + delay - jitter + (instant)random_below((uint64_t)jitter + 20 * MICROSECOND);
}

static void notify(struct socket *socket, instant due) {
    if (socket->state != CLOSED) wake_at(socket->machine, socket->poller, due);
}

// MARK: Connecting

static struct socket *listener_at(int machine, const struct sockaddr_in *address) {
    for (struct socket *socket = world->sockets; socket < world->sockets + world->socket_count; socket++) {
        if (socket->state != LISTENING || (socket->machine != machine && !world->is_alone)) continue;
        in_addr_t own = socket->local.sin_addr.s_addr, other = address->sin_addr.s_addr;
        bool has_host = own == other || own == INADDR_ANY || other == INADDR_ANY;
        if (has_host && socket->local.sin_port == address->sin_port) return socket;
    }
    return NULL;
}

static struct socket *unaccepted(struct socket *listener) {
    for (struct socket *socket = world->sockets; socket < world->sockets + world->socket_count; socket++) {
        if (socket->state == UNACCEPTED && socket->listener == listener) return socket;
    }
    return NULL;
}

static void finish_connecting(struct socket *socket) {
    int machine = machine_at(&socket->remote);
    if (!responds(machine, socket->machine)) return;
    struct socket *listener = listener_at(machine, &socket->remote);
    socket->state = CONNECTED;
    if (!listener) {
        socket->error = ECONNREFUSED;
        socket->is_reset = true;
        return;
    }
    struct socket *peer = socket->peer = add_socket(listener->machine);
    peer->state = UNACCEPTED;
    peer->peer = socket;
    peer->listener = listener;
    peer->local = socket->remote;
    peer->remote = socket->local;
    notify(listener, world->now);
}

EXPORT int socket(int family, int type, int protocol) {
    if (!is_simulated() || family == AF_UNIX) return REAL(socket)(family, type, protocol);
    if (family != AF_INET || (type & 0xf) != SOCK_STREAM) return failure(EAFNOSUPPORT);
    return open_socket(add_socket(self->machine));
}

EXPORT int bind(int number, __CONST_SOCKADDR_ARG address, socklen_t size) {
    struct socket *socket = descriptor_of(number)->socket;
    if (!socket) return REAL(bind)(number, address, size);
    socket->local = *address.__sockaddr_in__;
    if (socket->local.sin_port == 0) socket->local.sin_port = next_port();
    return listener_at(socket->machine, &socket->local) ? failure(EADDRINUSE) : 0;
}

EXPORT int listen(int number, int backlog) {
    struct socket *socket = descriptor_of(number)->socket;
    if (!socket) return REAL(listen)(number, backlog);
    socket->state = LISTENING;
    return 0;
}

EXPORT int connect(int number, __CONST_SOCKADDR_ARG address, socklen_t size) {
    struct socket *socket = descriptor_of(number)->socket;
    if (!socket) return REAL(connect)(number, address, size);
    socket->remote = *address.__sockaddr_in__;
    int machine = machine_at(&socket->remote);
    if (machine < 0) return failure(ENETUNREACH);
    uint32_t own = world->is_alone ? INADDR_LOOPBACK : INADDR_LOOPBACK - 1 + (uint32_t)socket->machine;
    socket->local = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = next_port(), .sin_addr = {htonl(own)}};
    socket->state = CONNECTING;
    socket->connect_due = arrival(socket->machine, machine);
    return failure(EINPROGRESS);
}

static int copy_address(const struct sockaddr_in *address, __SOCKADDR_ARG result, socklen_t *size) {
    if (!result.__sockaddr__) return 0;
    memcpy(result.__sockaddr__, address, *size < sizeof *address ? *size : sizeof *address);
    *size = sizeof *address;
    return 0;
}

EXPORT int accept4(int number, __SOCKADDR_ARG address, socklen_t *size, int flags) {
    struct socket *listener = descriptor_of(number)->socket;
    if (!listener) return REAL(accept4)(number, address, size, flags);
    struct socket *socket = unaccepted(listener);
    if (!socket) return failure(EAGAIN);
    socket->state = CONNECTED;
    copy_address(&socket->remote, address, size);
    return open_socket(socket);
}

EXPORT int accept(int number, __SOCKADDR_ARG address, socklen_t *size) {
    return accept4(number, address, size, 0);
}

EXPORT int getsockname(int number, __SOCKADDR_ARG address, socklen_t *size) {
    struct socket *socket = descriptor_of(number)->socket;
    return socket ? copy_address(&socket->local, address, size) : REAL(getsockname)(number, address, size);
}

EXPORT int getpeername(int number, __SOCKADDR_ARG address, socklen_t *size) {
    struct socket *socket = descriptor_of(number)->socket;
    if (!socket) return REAL(getpeername)(number, address, size);
    return socket->peer ? copy_address(&socket->remote, address, size) : failure(ENOTCONN);
}

EXPORT int setsockopt(int number, int level, int name, const void *value, socklen_t size) {
    return descriptor_of(number)->socket ? 0 : REAL(setsockopt)(number, level, name, value, size);
}

EXPORT int getsockopt(int number, int level, int name, void *value, socklen_t *size) {
    struct socket *socket = descriptor_of(number)->socket;
    if (!socket) return REAL(getsockopt)(number, level, name, value, size);
    if (level != SOL_SOCKET || name != SO_ERROR) return failure(ENOPROTOOPT);
    *(int *)value = socket->error;
    socket->error = 0;
    return 0;
}

EXPORT int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
    struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};
    // There is no DNS.
    if (is_simulated()) numeric.ai_flags = (numeric.ai_flags | AI_NUMERICHOST) & ~AI_ADDRCONFIG;
    return REAL(getaddrinfo)(host, service, &numeric, result);
}

// MARK: Data

static void reset(struct socket *socket) {
    if (!socket->is_reset) socket->error = ECONNRESET;
    socket->is_reset = true;
}

// Lets the bytes arrive that are due. Returns whether their end has arrived too.
static bool receive(struct socket *socket, instant *due) {
    struct socket *peer = socket->peer;
    if (!peer || socket->is_reset || !is_open(peer->machine, socket->machine)) return false;
    for (; socket->first_segment != socket->next_segment; socket->first_segment++) {
        instant next = socket->segments[socket->first_segment % SEGMENTS].due;
        if (next > world->now) {
            *due = earlier(*due, next);
            return false;
        }
        socket->arrived = socket->segments[socket->first_segment % SEGMENTS].end;
    }
    // A machine rejects bytes for a socket that it no longer has.
    if (peer->state == CLOSED && peer->sent > peer->read && responds(peer->machine, socket->machine)) reset(socket);
    if (socket->end_due > world->now) *due = earlier(*due, socket->end_due);
    return socket->end_due <= world->now;
}

uint32_t socket_events(struct socket *socket, instant *due) {
    if (socket->state == LISTENING) return unaccepted(socket) ? EPOLLIN : 0;
    if (socket->state == CONNECTING) {
        if (socket->connect_due > world->now) *due = earlier(*due, socket->connect_due);
        if (socket->connect_due <= world->now) finish_connecting(socket);
    }
    if (socket->state != CONNECTED) return 0;
    uint32_t events = receive(socket, due) ? EPOLLIN | EPOLLRDHUP : 0;
    if (socket->is_reset) return EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP | (socket->error ? EPOLLERR : 0);
    if (socket->arrived > socket->read) events |= EPOLLIN;
    return socket->peer->sent - socket->peer->read < WINDOW ? events | EPOLLOUT : events;
}

ssize_t socket_read(struct socket *socket, void *bytes, size_t count) {
    bool has_ended = receive(socket, &(instant){NEVER});
    if (socket->arrived == socket->read) {
        int error = socket->error;
        socket->error = 0;
        return error ? failure(error) : has_ended || socket->is_reset ? 0 : failure(EAGAIN);
    }
    if (socket->sent - socket->read == WINDOW) notify(socket->peer, arrival(socket->machine, socket->peer->machine));
    // A read ends at the end of the ring, so messages arrive in pieces.
    size_t start = socket->read % WINDOW;
    count =
        (size_t)earlier(earlier((instant)count, (instant)(socket->arrived - socket->read)), WINDOW - (instant)start);
    memcpy(bytes, window_of(socket) + start, count);
    socket->read += count;
    return (ssize_t)count;
}

ssize_t socket_write(struct socket *socket, const struct iovec *pieces, int count) {
    preempt(20);
    struct socket *peer = socket->peer;
    if (!peer || socket->is_reset) return failure(EPIPE);
    uint64_t before = peer->sent;
    if (peer->sent - peer->read == WINDOW) return failure(EAGAIN);
    for (const struct iovec *piece = pieces; piece < pieces + count; piece++) {
        for (size_t done = 0; done < piece->iov_len && peer->sent - peer->read < WINDOW;) {
            instant start = (instant)(peer->sent % WINDOW), space = WINDOW - (instant)(peer->sent - peer->read);
            size_t size = (size_t)earlier(earlier((instant)(piece->iov_len - done), space), WINDOW - start);
            memcpy(window_of(peer) + start, (char *)piece->iov_base + done, size);
            done += size;
            peer->sent += size;
        }
    }
    instant due = arrival(socket->machine, peer->machine);
    if (peer->next_segment - peer->first_segment < SEGMENTS) peer->segments[peer->next_segment++ % SEGMENTS].due = due;
    peer->segments[(peer->next_segment - 1) % SEGMENTS].end = peer->sent;
    notify(peer, due);
    return (ssize_t)(peer->sent - before);
}

// MARK: Closing

static void end_output(struct socket *socket) {
    struct socket *peer = socket->peer;
    if (!peer || peer->end_due != NEVER || world->machines[socket->machine].is_off) return;
    peer->end_due = arrival(socket->machine, peer->machine);
    notify(peer, peer->end_due);
}

EXPORT int shutdown(int number, int directions) {
    struct socket *socket = descriptor_of(number)->socket;
    if (!socket) return REAL(shutdown)(number, directions);
    if (directions != SHUT_RD) end_output(socket);
    return 0;
}

// Closes one socket, which is not listening.
static void close_end(struct socket *socket) {
    end_output(socket);
    socket->state = socket->peer && socket->peer->state != CLOSED ? CLOSED : UNUSED;
    if (socket->peer && socket->state == UNUSED) socket->peer->state = UNUSED;
}

void socket_close(struct socket *socket) {
    if (socket->state == UNUSED || socket->state == CLOSED) return;
    for (struct socket *waiting; (waiting = unaccepted(socket));) close_end(waiting);
    close_end(socket);
}

// MARK: Faults

// Holds back or delays the bytes from one machine to another.
EXPORT void simulated_set_link(int from, int to, bool is_cut, instant delay) {
    world->links[from][to] = (struct link){is_cut, delay};
    wake_pollers(from);
    wake_pollers(to);
}

// Breaks all connections between two machines.
EXPORT void simulated_reset_connections(int one, int other) {
    for (struct socket *socket = world->sockets; socket < world->sockets + world->socket_count; socket++) {
        if (socket->state == UNUSED || !socket->peer || socket->machine != one || socket->peer->machine != other) {
            continue;
        }
        reset(socket);
        reset(socket->peer);
    }
    wake_pollers(one);
    wake_pollers(other);
}
