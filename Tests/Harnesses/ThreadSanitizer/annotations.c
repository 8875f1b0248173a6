// Shows the thread sanitizer the synchronization that it misses in Swift's libraries, which are built without it. Each
// function takes the place of one in these libraries, and calls it. scripts/test-threads links this file.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sanitizer/tsan_interface.h>
#include <stdbool.h>
#include <stdint.h>

#define SWIFT __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

// MARK: Mutex

// The sanitizer sees the atomic operations of a lock without contention, because they are inlined. It does not see
// these slow paths. The address of the lock is that of its atomic word, so both kinds of paths pair up.
#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

SWIFT void lock(uint32_t thread, SELF void *mutex) __asm__(LOCK);
SWIFT bool try_lock(SELF void *mutex) __asm__(TRY_LOCK);
SWIFT void unlock(SELF void *mutex) __asm__(UNLOCK);

static __typeof__(lock) *real_lock;
static __typeof__(try_lock) *real_try_lock;
static __typeof__(unlock) *real_unlock;

SWIFT void lock(uint32_t thread, SELF void *mutex) {
    real_lock(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT bool try_lock(SELF void *mutex) {
    bool is_locked = real_try_lock(mutex);
    if (is_locked) __tsan_acquire(mutex);
    return is_locked;
}

SWIFT void unlock(SELF void *mutex) {
    __tsan_release(mutex);
    real_unlock(mutex);
}

// MARK: Continuations

SWIFT void *swift_task_getCurrent(void);
SWIFT void swift_task_dealloc(void *frame);

static __typeof__(swift_task_dealloc) *real_dealloc;

// Resuming a continuation releases its task, but the runtime acquires the task only if it was suspended by then. A task
// frees a frame whenever an asynchronous call has returned, so acquire it there.
SWIFT void swift_task_dealloc(void *frame) {
    void *task = swift_task_getCurrent();
    if (task) __tsan_acquire(task);
    real_dealloc(frame);
}

__attribute__((constructor)) static void find_functions(void) {
    real_lock = dlsym(RTLD_NEXT, LOCK);
    real_try_lock = dlsym(RTLD_NEXT, TRY_LOCK);
    real_unlock = dlsym(RTLD_NEXT, UNLOCK);
    real_dealloc = dlsym(RTLD_NEXT, "swift_task_dealloc");
}
