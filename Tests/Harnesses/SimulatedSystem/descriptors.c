// The calls that work on any kind of descriptor, and timers. A real descriptor reserves the number of a simulated one.
#include "system.h"

#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <unistd.h>

struct descriptor descriptors[DESCRIPTORS];
// The end of the descriptors that were ever registered with epoll.
static struct descriptor *polled_end = descriptors;

struct descriptor *descriptor_of(int number) {
    static struct descriptor none = {.kind = OTHER};
    if (!is_simulated() || number < 0) return &none;
    if (number >= DESCRIPTORS) stop("a process has more than %d descriptors", DESCRIPTORS);
    return &descriptors[number];
}

int add_descriptor(struct descriptor descriptor) {
    int number = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (number >= 0) *descriptor_of(number) = descriptor;
    return number;
}

EXPORT int close(int number) {
    struct descriptor *descriptor = descriptor_of(number);
    if (descriptor->kind == SOCKET && --descriptor->socket->references == 0) socket_close(descriptor->socket);
    if (self && number >= 0) *descriptor = (struct descriptor){0};
    return REAL(close)(number);
}

static int copied(int number, int copy) {
    struct socket *socket = descriptor_of(number)->socket;
    if (!socket || copy < 0) return copy;
    *descriptor_of(copy) = (struct descriptor){.kind = SOCKET, .socket = socket};
    socket->references++;
    return copy;
}

EXPORT int dup(int number) {
    return copied(number, REAL(dup)(number));
}

EXPORT int fcntl(int number, int command, ...) {
    va_list list;
    va_start(list, command);
    int result = REAL(fcntl)(number, command, va_arg(list, long));
    va_end(list);
    return command == F_DUPFD || command == F_DUPFD_CLOEXEC ? copied(number, result) : result;
}

// A shell replaces its standard descriptors.
EXPORT int dup2(int number, int copy) {
    if (number != copy && descriptor_of(copy)->kind != SOCKET && self && copy >= 0) descriptors[copy].kind = UNKNOWN;
    return REAL(dup2)(number, copy);
}

// Lets the other threads run until a pipe is ready.
static void await_pipe(int number, short event) {
    if (REAL(fcntl)(number, F_GETFL) & O_NONBLOCK) return;
    while (poll(&(struct pollfd){number, event, 0}, 1, 0) == 0) block(NULL, world->now + MILLISECOND);
}

// A pipe that is ready takes only `PIPE_BUF` bytes for certain.
static ssize_t write_pipe(int number, const struct iovec *pieces, int count) {
    ssize_t total = 0;
    for (const struct iovec *piece = pieces; piece < pieces + count; piece++) {
        for (ssize_t done = 0, size; done < (ssize_t)piece->iov_len; done += size, total += size) {
            await_pipe(number, POLLOUT);
            size = earlier((ssize_t)piece->iov_len - done, PIPE_BUF);
            size = REAL(write)(number, (char *)piece->iov_base + done, (size_t)size);
            if (size < 0) return total > 0 ? total : -1;
        }
    }
    return total;
}

EXPORT ssize_t read(int number, void *bytes, size_t count) {
    struct descriptor *descriptor = examined(number);
    if (descriptor->kind == PIPE) await_pipe(number, POLLIN);
    if (fails(number, READ)) return failure(EIO);
    if (descriptor->kind == SOCKET) return socket_read(descriptor->socket, bytes, count);
    if (descriptor->kind != TIMER) return REAL(read)(number, bytes, count);
    if (descriptor->due == 0 || descriptor->due > world->now) return failure(EAGAIN);
    descriptor->due = 0;
    memcpy(bytes, &(uint64_t){1}, sizeof(uint64_t));
    return sizeof(uint64_t);
}

EXPORT ssize_t writev(int number, const struct iovec *pieces, int count) {
    struct descriptor *descriptor = examined(number);
    if (descriptor->kind == SOCKET) return socket_write(descriptor->socket, pieces, count);
    if (descriptor->kind == DISK_FILE) return write_file(number, pieces, count, -1);
    if (descriptor->poller) wake_at(self->machine, descriptor->poller, world->now);
    return descriptor->kind == PIPE ? write_pipe(number, pieces, count) : REAL(writev)(number, pieces, count);
}

EXPORT ssize_t write(int number, const void *bytes, size_t count) {
    return writev(number, &(struct iovec){(void *)bytes, count}, 1);
}

EXPORT int eventfd_write(int number, eventfd_t value) {
    return write(number, &value, sizeof value) < 0 ? -1 : 0;
}

// MARK: Timers

EXPORT int timerfd_create(int clock, int flags) {
    return is_simulated() ? add_descriptor((struct descriptor){.kind = TIMER}) : REAL(timerfd_create)(clock, flags);
}

EXPORT int timerfd_settime(int number, int flags, const struct itimerspec *time, struct itimerspec *former) {
    struct descriptor *timer = descriptor_of(number);
    if (timer->kind != TIMER) return REAL(timerfd_settime)(number, flags, time, former);
    if (former || duration_of(&time->it_interval) != 0) stop("timers that repeat are not simulated");
    instant value = duration_of(&time->it_value);
    timer->due = value == 0 ? 0 : flags & TFD_TIMER_ABSTIME ? instant_of(&time->it_value) : instant_after(value);
    wake_at(self->machine, timer->poller, world->now);
    return 0;
}

// MARK: Polling

void wake_pollers(int machine) {
    for (int index = 0; index < world->thread_count; index++) {
        struct thread *thread = &world->threads[index];
        if (thread->machine == machine && thread->polls) thread->due = earlier(thread->due, world->now);
    }
}

EXPORT int epoll_ctl(int poller, int operation, int number, struct epoll_event *interest) {
    if (!is_simulated()) return REAL(epoll_ctl)(poller, operation, number, interest);
    struct descriptor *descriptor = descriptor_of(number);
    descriptor->poller = operation == EPOLL_CTL_DEL ? NULL : descriptor_of(poller);
    if (descriptor->poller) descriptor->interest = *interest;
    if (descriptor >= polled_end) polled_end = descriptor + 1;
    wake_at(self->machine, descriptor->poller, world->now);
    if (descriptor->kind == SOCKET || descriptor->kind == TIMER) return 0;
    return REAL(epoll_ctl)(poller, operation, number, interest);
}

// Returns the events of a simulated descriptor, and lowers `due` to the time at which they may change.
static uint32_t events_of(struct descriptor *descriptor, instant *due) {
    if (descriptor->kind == SOCKET) {
        descriptor->socket->poller = descriptor->poller;
        return socket_events(descriptor->socket, due) & (descriptor->interest.events | EPOLLERR | EPOLLHUP);
    }
    if (descriptor->kind != TIMER || descriptor->due == 0) return 0;
    if (descriptor->due <= world->now) return descriptor->interest.events & EPOLLIN;
    *due = earlier(*due, descriptor->due);
    return 0;
}

EXPORT int epoll_wait(int number, struct epoll_event *events, int capacity, int milliseconds) {
    if (!is_simulated()) return REAL(epoll_wait)(number, events, capacity, milliseconds);
    struct descriptor *poller = descriptor_of(number);
    instant end = milliseconds < 0 ? NEVER : instant_after(milliseconds * MILLISECOND);
    preempt(20);
    while (true) {
        instant due = end;
        int count = REAL(epoll_wait)(number, events, capacity, 0);
        if (count < 0) return count;
        for (struct descriptor *descriptor = descriptors; descriptor < polled_end && count < capacity; descriptor++) {
            uint32_t found = descriptor->poller == poller ? events_of(descriptor, &due) : 0;
            if (!found) continue;
            events[count++] = (struct epoll_event){found, descriptor->interest.data};
            if (descriptor->interest.events & EPOLLONESHOT) descriptor->interest.events = 0;
        }
        if (count > 0 || world->now >= end) return count;
        self->polls = true;
        block(poller, due);
        self->polls = false;
    }
}
