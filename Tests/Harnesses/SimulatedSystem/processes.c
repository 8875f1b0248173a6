// Starts, signals, and ends the processes of a simulation.
#include "system.h"

#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

struct world *world;
// The machine for the next process that this thread starts.
static __thread int next_machine;

void stop(const char *format, ...) {
    va_list list;
    va_start(list, format);
    dprintf(STDERR_FILENO, "Fatal error: ");
    vdprintf(STDERR_FILENO, format, list);
    dprintf(STDERR_FILENO, "\n");
    va_end(list);
    abort();
}

static void sleep_really(instant duration) {
    REAL(nanosleep)(&(struct timespec){0, duration}, NULL);
}

// Leaves the status of the process for `waitpid`.
static bool has_ended(pid_t process, int options) {
    siginfo_t information = {0};
    if (waitid(P_PID, (id_t)process, &information, WEXITED | WNOWAIT | options) == 0) return information.si_pid != 0;
    // It is the child of another process.
    int handle = (int)REAL(syscall)(SYS_pidfd_open, process, 0);
    if (handle < 0) return errno == ESRCH;
    bool is_ready = poll(&(struct pollfd){handle, POLLIN, 0}, 1, options & WNOHANG ? 0 : -1) > 0;
    REAL(close)(handle);
    return is_ready;
}

static void remove_process(int machine) {
    for (int index = 0; index < world->thread_count; index++) {
        if (world->threads[index].machine == machine) world->threads[index].exists = false;
    }
    for (int index = 0; index < world->socket_count; index++) {
        if (world->sockets[index].machine == machine) socket_close(&world->sockets[index]);
    }
    world->machines[machine].process = 0;
    world->machines[machine].signal = 0;
    world->machines[machine].is_paused = false;
}

// Passes on the turn of a child process that has ended. This thread is not simulated.
static void *watch_children(void *unused) {
    const instant interval = 3 * MILLISECOND;
    uint64_t switches = 0;
    for (instant silence = 0;; silence += interval) {
        sleep_really(interval);
        if (__atomic_load_n(&world->switches, __ATOMIC_ACQUIRE) != switches) {
            switches = world->switches;
            silence = 0;
            continue;
        }
        int machine = __atomic_load_n(&world->running, __ATOMIC_ACQUIRE)->machine;
        pid_t process = world->machines[machine].process;
        // The process may have passed on its turn, and been killed, since the first look.
        if (machine != 0 && has_ended(process, WNOHANG) && world->switches == switches) {
            remove_process(machine);
            pass_turn();
        } else if (silence > 300 * SECOND) {
            stop("a thread of machine %d loops, or waits in a call that is not simulated", machine);
        }
    }
    return unused;
}

// Ends this process if the first one has ended. This thread is not simulated.
static void *watch_parent(void *unused) {
    while (REAL(kill)(world->machines[0].process, 0) == 0) sleep_really(200 * MILLISECOND);
    _exit(1);
    return unused;
}

static void map_world(int file) {
    world =
        mmap((void *)0x2000000000, sizeof *world, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED_NOREPLACE, file, 0);
    if (world == MAP_FAILED) stop("cannot map the state of the simulation: %s", strerror(errno));
}

// The descriptor of the shared memory in the first process.
enum { WORLD_FILE = 999 };

// Switches between threads are several times as fast on one processor.
static void stay_on_one_processor(void) {
    const char *choice = getenv("SIMULATED_CORE");
    size_t chosen = (size_t)sched_getcpu();
    cpu_set_t processors;
    if (choice && sched_getaffinity(0, sizeof processors, &processors) == 0) {
        int rest = atoi(choice) % CPU_COUNT(&processors);
        for (chosen = 0; !CPU_ISSET(chosen, &processors) || rest-- > 0;) chosen++;
    }
    CPU_ZERO(&processors);
    CPU_SET(chosen, &processors);
    sched_setaffinity(0, sizeof processors, &processors);
}

static void create_world(uint64_t seed) {
    // Inherited descriptors would change the numbers of the others.
    closefrom(STDERR_FILENO + 1);
    int file = memfd_create("world", MFD_CLOEXEC);
    if (REAL(ftruncate)(file, sizeof *world) != 0 || dup3(file, WORLD_FILE, O_CLOEXEC) < 0) {
        stop("cannot create the state of the simulation: %s", strerror(errno));
    }
    REAL(close)(file);
    map_world(WORLD_FILE);
    world->random = seed;
    world->is_alone = getenv("SIMULATED_ALONE") != NULL;
    world->now = 1000 * SECOND;
    world->machines[0].process = REAL(getpid)();
    world->running = add_thread(0);
    world->steadiness = world->is_alone ? 1 : (uint64_t)1 << 2 * random_below(3);
    stay_on_one_processor();
    // The length of a variable has an effect on a run.
    char first[32];
    snprintf(first, sizeof first, "of %010d", REAL(getpid)());
    setenv("SIMULATED_SEED", first, 1);
}

static void join_world(pid_t first) {
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/fd/%d", first, WORLD_FILE);
    int file = REAL(open)(path, O_RDWR);
    map_world(file);
    REAL(close)(file);
}

// Other libraries call this one before its constructor would run.
bool is_simulated(void) {
    static bool has_begun;
    if (has_begun) return self != NULL;
    has_begun = true;
    const char *seed = getenv("SIMULATED_SEED");
    if (!seed) return false;
    bool is_first = strncmp(seed, "of ", 3) != 0;
    is_first ? create_world(strtoull(seed, NULL, 10)) : join_world(atoi(seed + 3));
    pthread_t watcher;
    if (REAL(pthread_create)(&watcher, NULL, is_first ? watch_children : watch_parent, NULL) != 0) {
        stop("cannot start a thread");
    }
    // After `exec`, a process still has its turn.
    self = world->starting ? world->starting : world->running;
    if (!world->starting) return true;
    __atomic_store_n(&world->starting, NULL, __ATOMIC_RELEASE);
    await_turn();
    return true;
}

// The parent waits until this process has joined.
__attribute__((constructor)) static void begin(void) {
    if (!is_simulated()) return;
    // With its lookaside allocator, SQLite can run an endless statement without a call of glibc. No other thread would
    // get a turn to interrupt it.
    enum { SQLITE_CONFIG_LOOKASIDE = 13 };
    int (*configure)(int, ...) = dlsym(RTLD_DEFAULT, "sqlite3_config");
    if (configure) configure(SQLITE_CONFIG_LOOKASIDE, 0, 0);
}

// The ID has an effect on a run, but a test may compare it with that of the process that it has started.
EXPORT pid_t getpid(void) {
    return is_simulated() && !(world->is_alone && self->machine != 0) ? 100 + self->machine : REAL(getpid)();
}

// Chooses the machine for the next process that the calling thread starts, and turns it on.
EXPORT void simulated_use_machine(int machine, const char *disk) {
    if (machine < 1 || machine >= MACHINES || world->machines[machine].process) stop("machine %d is taken", machine);
    next_machine = machine;
    snprintf(world->machines[machine].disk, sizeof world->machines[machine].disk, "%s", disk);
    world->machines[machine].is_off = false;
    for (int other = 0; other < MACHINES; other++) wake_pollers(other);
}

static int free_machine(void) {
    for (int machine = 1; machine < MACHINES; machine++) {
        if (!world->machines[machine].process) return machine;
    }
    stop("more than %d processes run", MACHINES);
}

EXPORT int posix_spawn(
    pid_t *process, const char *path, const posix_spawn_file_actions_t *actions, const posix_spawnattr_t *attributes,
    char *const arguments[], char *const variables[]) {
    if (!is_simulated()) return REAL(posix_spawn)(process, path, actions, attributes, arguments, variables);
    if (world->is_alone && next_machine == 0) next_machine = free_machine();
    if (next_machine == 0) stop("call simulated_use_machine() before starting %s", path);
    world->starting = add_thread(next_machine);
    int code = REAL(posix_spawn)(process, path, actions, attributes, arguments, variables);
    if (code != 0) stop("cannot start %s: %s", path, strerror(code));
    world->machines[next_machine].process = *process;
    next_machine = 0;
    while (__atomic_load_n(&world->starting, __ATOMIC_ACQUIRE)) {
        if (has_ended(*process, WNOHANG)) stop("%s has ended before it joined the simulation", path);
        sleep_really(MILLISECOND);
    }
    return 0;
}

// This is for shells, which have no other threads.
EXPORT pid_t fork(void) {
    if (!is_simulated()) return REAL(fork)();
    struct thread *thread = add_thread(free_machine());
    pid_t process = REAL(fork)();
    if (process < 0) stop("cannot start a process: %s", strerror(errno));
    if (process > 0) return world->machines[thread->machine].process = process;
    // The thread that watches the first process is gone.
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    self = thread;
    await_turn();
    return 0;
}

EXPORT pid_t vfork(void) {
    return fork();
}

EXPORT pid_t wait4(pid_t process, int *status, int options, struct rusage *usage) {
    if (!is_simulated() || options & WNOHANG) return REAL(wait4)(process, status, options, usage);
    while (true) {
        pid_t ended = REAL(wait4)(process, status, options | WNOHANG, usage);
        if (ended != 0) return ended;
        block(NULL, world->now + MILLISECOND);
    }
}

EXPORT pid_t wait3(int *status, int options, struct rusage *usage) {
    return wait4(-1, status, options, usage);
}

EXPORT pid_t waitpid(pid_t process, int *status, int options) {
    return wait4(process, status, options, NULL);
}

EXPORT int kill(pid_t process, int signal) {
    if (!is_simulated()) return REAL(kill)(process, signal);
    for (int number = 1; number < MACHINES; number++) {
        struct machine *machine = &world->machines[number];
        if (machine->process != process) continue;
        if (signal == SIGKILL) {
            REAL(kill)(process, SIGKILL);
            has_ended(process, 0);
            remove_process(number);
        } else if (signal == SIGSTOP || signal == SIGCONT) {
            machine->is_paused = signal == SIGSTOP;
        } else {
            machine->signal = signal;
            wake_at(number, &machine->signal, world->now);
        }
        return 0;
    }
    return failure(ESRCH);
}

// Kills the process of a machine, so that the others hear nothing from it until its next process starts.
EXPORT void simulated_turn_off(int machine) {
    world->machines[machine].is_off = true;
    if (world->machines[machine].process) kill(world->machines[machine].process, SIGKILL);
}

// The main thread of a Swift program waits here, so it receives the signals.
EXPORT int sigsuspend(const sigset_t *blocked) {
    if (!is_simulated()) return REAL(sigsuspend)(blocked);
    int *signal = &world->machines[self->machine].signal;
    while (*signal == 0) block(signal, NEVER);
    sigset_t former;
    pthread_sigmask(SIG_SETMASK, blocked, &former);
    raise(*signal);
    pthread_sigmask(SIG_SETMASK, &former, NULL);
    *signal = 0;
    wake_pollers(self->machine);
    return failure(EINTR);
}

// Foundation's run loop waits here.
EXPORT int ppoll(struct pollfd *files, nfds_t count, const struct timespec *limit, const sigset_t *blocked) {
    if (!is_simulated()) return REAL(ppoll)(files, count, limit, blocked);
    stop("Foundation's Process cannot run in simulated time; use ChildProcess, or the trait .realTime");
}
