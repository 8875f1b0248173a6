// Threads, and all the ways in which they wait for each other.
#include "system.h"

#include <limits.h>
#include <link.h>
#include <linux/futex.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

// The threads of this process that have not ended, by their position in the world.
static pthread_t handles[THREADS];
static pthread_key_t ending;
// The number of threads that wait for a lock. Without any, unlocking need not look for them.
static int contenders;

static struct start {
    void *(*body)(void *);
    void *argument;
} starts[THREADS];

// Runs in each round of destructors, and gives up the turn in the last one, because the others may take locks.
static void end_thread(void *value) {
    char *round = value;
    if ((uintptr_t)round < PTHREAD_DESTRUCTOR_ITERATIONS) {
        pthread_setspecific(ending, round + 1);
        return;
    }
    handles[self - world->threads] = 0;
    wake(handles, INT_MAX);
    world->ending_process = REAL(getpid)();
    world->ending_thread = gettid();
    self->exists = false;
    self = NULL;
    pass_turn();
}

static void *run_thread(void *thread) {
    self = thread;
    await_turn();
    pthread_setspecific(ending, (void *)1);
    struct start start = starts[self - world->threads];
    return start.body(start.argument);
}

EXPORT int pthread_create(pthread_t *handle, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
    if (!is_simulated()) return REAL(pthread_create)(handle, attributes, body, argument);
    static bool has_key;
    if (!has_key) has_key = pthread_key_create(&ending, end_thread) == 0;
    struct thread *thread = add_thread(self->machine);
    starts[thread - world->threads] = (struct start){body, argument};
    if (REAL(pthread_create)(handle, attributes, run_thread, thread) != 0) stop("cannot start a thread");
    handles[thread - world->threads] = *handle;
    preempt(2);
    return 0;
}

EXPORT int pthread_join(pthread_t handle, void **result) {
    for (int index = 0; is_simulated() && index < THREADS; index++) {
        while (handles[index] == handle) block(handles, NEVER);
    }
    return REAL(pthread_join)(handle, result);
}

EXPORT int pthread_once(pthread_once_t *once, void (*body)(void)) {
    enum { UNDONE, RUNNING, DONE };
    if (!is_simulated()) return REAL(pthread_once)(once, body);
    while (*once == RUNNING) block(once, NEVER);
    if (*once == DONE) return 0;
    *once = RUNNING;
    body();
    *once = DONE;
    wake(once, INT_MAX);
    return 0;
}

// MARK: Locks

// The code of Swift's runtime. It takes locks when it first meets a type, even in functions without any effect, such as
// a sort. Whether it meets the type can depend on addresses, so these locks must not use random numbers.
static uintptr_t runtime_start, runtime_size;

static int note_runtime(struct dl_phdr_info *library, size_t size, void *unused) {
    (void)size, (void)unused;
    if (!strstr(library->dlpi_name, "/libswiftCore.so")) return 0;
    runtime_start = library->dlpi_addr;
    for (const ElfW(Phdr) *part = library->dlpi_phdr; part < library->dlpi_phdr + library->dlpi_phnum; part++) {
        if (part->p_type == PT_LOAD) runtime_size = part->p_vaddr + part->p_memsz;
    }
    return 1;
}

__attribute__((constructor)) static void find_runtime(void) {
    dl_iterate_phdr(note_runtime, NULL);
}

// Waits for the next attempt if this one has found the lock taken.
static bool contend(const void *lock, int attempt) {
    if (attempt != EBUSY) return false;
    contenders++;
    block(lock, NEVER);
    contenders--;
    return true;
}

static int released(const void *lock, int result) {
    if (contenders > 0 && self) wake(lock, INT_MAX);
    return result;
}

EXPORT int pthread_mutex_lock(pthread_mutex_t *lock) {
    if (!is_simulated()) return REAL(pthread_mutex_lock)(lock);
    if ((uintptr_t)__builtin_return_address(0) - runtime_start >= runtime_size) preempt(500);
    while (contend(lock, pthread_mutex_trylock(lock))) continue;
    return 0;
}

EXPORT int pthread_mutex_unlock(pthread_mutex_t *lock) {
    return released(lock, REAL(pthread_mutex_unlock)(lock));
}

EXPORT int pthread_rwlock_rdlock(pthread_rwlock_t *lock) {
    if (!is_simulated()) return REAL(pthread_rwlock_rdlock)(lock);
    while (contend(lock, pthread_rwlock_tryrdlock(lock))) continue;
    return 0;
}

EXPORT int pthread_rwlock_wrlock(pthread_rwlock_t *lock) {
    if (!is_simulated()) return REAL(pthread_rwlock_wrlock)(lock);
    while (contend(lock, pthread_rwlock_trywrlock(lock))) continue;
    return 0;
}

EXPORT int pthread_rwlock_unlock(pthread_rwlock_t *lock) {
    return released(lock, REAL(pthread_rwlock_unlock)(lock));
}

// MARK: Conditions and semaphores

static int await_signal(pthread_cond_t *condition, pthread_mutex_t *lock, instant due) {
    pthread_mutex_unlock(lock);
    bool is_woken = block(condition, due);
    pthread_mutex_lock(lock);
    return is_woken ? 0 : ETIMEDOUT;
}

EXPORT int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *lock) {
    return is_simulated() ? await_signal(condition, lock, NEVER) : REAL(pthread_cond_wait)(condition, lock);
}

EXPORT int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *end) {
    if (!is_simulated()) return REAL(pthread_cond_timedwait)(condition, lock, end);
    return await_signal(condition, lock, instant_of(end));
}

EXPORT int pthread_cond_signal(pthread_cond_t *condition) {
    if (!is_simulated()) return REAL(pthread_cond_signal)(condition);
    if (wake(condition, 1)) preempt(8);
    return 0;
}

EXPORT int pthread_cond_broadcast(pthread_cond_t *condition) {
    if (!is_simulated()) return REAL(pthread_cond_broadcast)(condition);
    if (wake(condition, INT_MAX)) preempt(8);
    return 0;
}

static int await_post(sem_t *semaphore, instant due) {
    while (sem_trywait(semaphore) != 0) {
        if (!block(semaphore, due)) return failure(ETIMEDOUT);
    }
    return 0;
}

EXPORT int sem_wait(sem_t *semaphore) {
    return is_simulated() ? await_post(semaphore, NEVER) : REAL(sem_wait)(semaphore);
}

EXPORT int sem_timedwait(sem_t *semaphore, const struct timespec *end) {
    return is_simulated() ? await_post(semaphore, instant_of(end)) : REAL(sem_timedwait)(semaphore, end);
}

EXPORT int sem_post(sem_t *semaphore) {
    if (is_simulated()) wake(semaphore, 1);
    return REAL(sem_post)(semaphore);
}

// MARK: Futexes, which Swift's runtime and Dispatch use directly

static long futex(uint32_t *word, int operation, uint32_t value, const struct timespec *time) {
    switch (operation) {
    case FUTEX_WAIT:
    case FUTEX_WAIT_BITSET: {
        if (*word != value) return failure(EAGAIN);
        instant due = !time ? NEVER : operation == FUTEX_WAIT ? instant_after(duration_of(time)) : instant_of(time);
        return block(word, due) ? 0 : failure(ETIMEDOUT);
    }
    case FUTEX_WAKE:
    case FUTEX_WAKE_BITSET:
        return wake(word, (int)value);
    case FUTEX_LOCK_PI:
    case FUTEX_TRYLOCK_PI:
        while (*word & FUTEX_TID_MASK) {
            if ((*word & FUTEX_TID_MASK) == (uint32_t)gettid()) return failure(EDEADLK);
            if (operation == FUTEX_TRYLOCK_PI) return failure(EAGAIN);
            *word |= FUTEX_WAITERS;
            block(word, NEVER);
        }
        *word = (uint32_t)gettid();
        return 0;
    case FUTEX_UNLOCK_PI:
        *word = 0;
        wake(word, INT_MAX);
        return 0;
    default:
        stop("the operation %d of futexes is not simulated", operation);
    }
}

EXPORT long syscall(long number, ...) {
    union {
        long number;
        void *pointer;
    } words[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) words[index].number = va_arg(list, long);
    va_end(list);
    if (number == SYS_getrandom) return getrandom(words[0].pointer, (size_t)words[1].number, (unsigned)words[2].number);
    if (number == SYS_futex && is_simulated()) {
        int operation = (int)words[1].number & FUTEX_CMD_MASK;
        return futex(words[0].pointer, operation, (uint32_t)words[2].number, words[3].pointer);
    }
    return REAL(syscall)(
        number, words[0].number, words[1].number, words[2].number, words[3].number, words[4].number, words[5].number);
}

// MARK: Every machine has two processors

EXPORT long sysconf(int name) {
    return name == _SC_NPROCESSORS_ONLN || name == _SC_NPROCESSORS_CONF ? 2 : REAL(sysconf)(name);
}

EXPORT int pthread_getaffinity_np(pthread_t thread, size_t size, cpu_set_t *processors) {
    (void)thread;
    CPU_ZERO_S(size, processors);
    CPU_SET_S(0, size, processors);
    CPU_SET_S(1, size, processors);
    return 0;
}
