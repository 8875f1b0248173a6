// A library that runs unchanged programs in simulated time. It replaces the clocks, the randomness, the scheduling of
// threads, TCP, and the syncs of files in glibc. Preload it with `SIMULATED_SEED=N`; child processes take part too.
// With `SIMULATED_ALONE=yes`, all processes share the loopback addresses, have no simulated disks, and can start
// others. `SIMULATED_CORE=N` selects a processor among those that the first process may use.
//
// Only one thread of all these processes runs at a time, so the state below needs no locks, and the seed decides all.
#pragma once

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/types.h>
#include <time.h>

#define EXPORT __attribute__((visibility("default")))

// The function of glibc that this library has replaced.
#define REAL(name)                                                                                                     \
    ({                                                                                                                 \
        static __typeof__(name) *real_function;                                                                        \
        if (!real_function) real_function = dlsym(RTLD_NEXT, #name);                                                   \
        real_function;                                                                                                 \
    })

enum { MACHINES = 32, THREADS = 1024, SOCKETS = 2048, DESCRIPTORS = 4096, WINDOW = 128 << 10, SEGMENTS = 64 };
enum { MOVES = 256 };

// A time or a duration in nanoseconds.
typedef int64_t instant;
#define MICROSECOND ((instant)1000)
#define MILLISECOND (1000 * MICROSECOND)
#define SECOND (1000 * MILLISECOND)
#define NEVER INT64_MAX

// A name in the directory with this inode, or nothing if that is 0.
struct place {
    ino_t directory;
    char name[NAME_MAX + 1];
};

// A file that was created, renamed, or removed.
struct move {
    uint64_t number;
    instant time;
    struct place from, to;
    bool is_durable;
};

// The calls of a disk that can fail. COPY_ON_WRITE is a write that finds no space, even if it extends no file.
enum call { READ, WRITE, SYNC, COPY_ON_WRITE, CALLS };

// A machine runs one process at a time. Machine 0 runs the first process, and machine N has the address 127.0.0.N.
struct machine {
    pid_t process;
    bool is_paused;
    bool is_off;
    // A signal that the process has not received yet, or 0.
    int signal;
    // The folder that is the machine's disk.
    char disk[256];
    // The size of the disk, or 0 if it is never full.
    int64_t capacity;
    // The longest time that a sync takes, and the time before which none ends.
    instant sync_time, hangs_until;
    // One in so many calls of each kind fails, or none if it is 0.
    int failure_rates[CALLS];
    // The numbers of calls that have failed.
    int failures[CALLS];
    // The changes of names that are not durable, and the number for the next one.
    struct move moves[MOVES];
    int move_count;
    uint64_t next_move;
    // The number of renamed and removed files until the process pauses, or 0.
    int names_until_pause;
    // How far the monotonic clocks were ahead at the time 0, and how many microseconds they gain in a second.
    instant clock_offset;
    int64_t drift;
    // How far the time of day is ahead.
    instant day_offset;
};

struct thread {
    bool exists;
    int machine;
    // A futex, which is 1 if the thread may run.
    uint32_t has_turn;
    // The key for which the thread waits, or NULL if something has woken it.
    const void *key;
    // Whether it waits in epoll.
    bool polls;
    // The time from which it can run.
    instant due;
};

// One direction between two machines.
struct link {
    bool is_cut;
    instant delay;
};

struct socket {
    enum { UNUSED, NEW, LISTENING, CONNECTING, UNACCEPTED, CONNECTED, CLOSED } state;
    int machine;
    // The number of descriptors.
    int references;
    struct socket *peer, *listener;
    struct sockaddr_in local, remote;
    // The key of the thread that polls the socket.
    const void *poller;
    int error;
    bool is_reset;
    // When the connection is established, and when the end of the peer's data arrives.
    instant connect_due, end_due;
    // The numbers of bytes that the peer has sent, that have arrived, and that were read.
    uint64_t sent, arrived, read;
    // The bytes on their way.
    struct {
        instant due;
        uint64_t end;
    } segments[SEGMENTS];
    unsigned first_segment, next_segment;
};

// The state that all processes share, at the same address.
struct world {
    instant now;
    uint64_t random, switches, digest;
    struct thread *running;
    // Whether the machines are only the processes of one host.
    bool is_alone;
    // The factor by which threads lose their turn less often than usual.
    uint64_t steadiness;
    // A thread that has passed on its turn, but may not have ended yet.
    pid_t ending_process, ending_thread;
    // The first thread of the process that is starting.
    struct thread *starting;
    int thread_count, socket_count;
    uint16_t last_port;
    struct machine machines[MACHINES];
    struct link links[MACHINES][MACHINES];
    struct thread threads[THREADS];
    struct socket sockets[SOCKETS];
    char windows[SOCKETS][WINDOW];
};

// The meaning of a file descriptor in this process.
struct descriptor {
    enum { UNKNOWN, OTHER, DISK_FILE, PIPE, SOCKET, TIMER } kind;
    struct socket *socket;
    // When a timer expires, or 0.
    instant due;
    // The registration with epoll.
    struct descriptor *poller;
    struct epoll_event interest;
};

extern struct world *world;
extern __thread struct thread *self __attribute__((tls_model("initial-exec")));
extern struct descriptor descriptors[DESCRIPTORS];

static inline instant earlier(instant one, instant other) {
    return one < other ? one : other;
}

static inline struct machine *own_machine(void) {
    return &world->machines[self->machine];
}

static inline int failure(int code) {
    errno = code;
    return -1;
}

// MARK: processes.c

// Joins the simulation if this process has not yet. Returns whether the calling thread takes part.
bool is_simulated(void);
_Noreturn void stop(const char *format, ...) __attribute__((format(printf, 1, 2)));

// MARK: scheduler.c

struct thread *add_thread(int machine);
// Lets other threads run until `wake` is called with the key, or until `due`. Returns `false` if the time has come.
bool block(const void *key, instant due);
// Wakes up to `count` threads of this process, and returns their number.
int wake(const void *key, int count);
// Lets the threads of a machine that wait for a key continue at `due`.
void wake_at(int machine, const void *key, instant due);
// Lets other threads run with a probability of one in `count`.
void preempt(uint64_t count);
// Gives the turn to a thread, without waiting for it to return.
void pass_turn(void);
void await_turn(void);

// MARK: clocks.c

uint64_t random_below(uint64_t count);
void random_bytes(void *bytes, size_t count);
instant duration_of(const struct timespec *time);
// Returns the time at which the clocks of this machine have advanced by a duration.
instant instant_after(instant duration);
// Converts a time of any clock of this machine.
instant instant_of(const struct timespec *time);

// MARK: descriptors.c

struct descriptor *descriptor_of(int number);
// Returns a new descriptor for a socket or a timer, or -1.
int add_descriptor(struct descriptor descriptor);
void wake_pollers(int machine);

// MARK: sockets.c

// Returns the events that epoll would report, and lowers `due` to the time at which they may change.
uint32_t socket_events(struct socket *socket, instant *due);
ssize_t socket_read(struct socket *socket, void *bytes, size_t count);
ssize_t socket_write(struct socket *socket, const struct iovec *pieces, int count);
void socket_close(struct socket *socket);

// MARK: files.c

// Returns the rest of a path on this machine's disk, or NULL if it lies elsewhere.
const char *on_disk(const char *path);
const char *path_of(int number, char path[PATH_MAX]);
// Finds out what a real descriptor is, if that is unknown.
struct descriptor *examined(int number);
// Ends the simulation if the path is in a data directory whose lock this process has given up.
void check_lock(const char *path);
// Returns whether a call for a descriptor must fail.
bool fails(int number, enum call call);
// Writes to a file of the disk, at its position if `offset` is negative.
ssize_t write_file(int number, const struct iovec *pieces, int count, off_t offset);

// MARK: names.c

// Returns the whole path of a name in a directory, or NULL if it is not on this machine's disk.
const char *disk_path(int directory, const char *name, char path[PATH_MAX]);
void record_creation(const char *path);
void sync_names(ino_t directory);
