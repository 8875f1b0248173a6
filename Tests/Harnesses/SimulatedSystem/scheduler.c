// Decides which thread runs, and lets time pass while none can.
#include "system.h"

#include <linux/futex.h>
#include <sched.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

__thread struct thread *self;

struct thread *add_thread(int machine) {
    int index = 0;
    while (index < world->thread_count && world->threads[index].exists) index++;
    if (index == THREADS) stop("the processes have more than %d threads", THREADS);
    if (index == world->thread_count) world->thread_count++;
    world->threads[index] = (struct thread){.exists = true, .machine = machine, .due = world->now};
    return &world->threads[index];
}

// Returns a random thread among those that can run.
static struct thread *choose_thread(void) {
    // A switch takes time, so that threads which keep waking each other cannot stop the clock.
    world->now += 2 * MICROSECOND;
    while (true) {
        struct thread *ready[THREADS];
        uint64_t count = 0;
        instant first = NEVER;
        for (struct thread *thread = world->threads; thread < world->threads + world->thread_count; thread++) {
            if (!thread->exists || world->machines[thread->machine].is_paused) continue;
            if (thread->due <= world->now) ready[count++] = thread;
            first = earlier(first, thread->due);
        }
        if (count > 0) return ready[random_below(count)];
        if (first == NEVER) stop("all threads wait forever");
        world->now = first;
    }
}

void pass_turn(void) {
    struct thread *next = choose_thread();
    world->switches++;
    world->digest = (world->digest ^ (uint64_t)world->now ^ (uint64_t)(next - world->threads) << 48) * 0x100000001b3;
    __atomic_store_n(&world->running, next, __ATOMIC_RELEASE);
    __atomic_store_n(&next->has_turn, 1, __ATOMIC_RELEASE);
    if (next != self) REAL(syscall)(SYS_futex, &next->has_turn, FUTEX_WAKE, 1);
}

void await_turn(void) {
    while (!__atomic_exchange_n(&self->has_turn, 0, __ATOMIC_ACQUIRE)) {
        REAL(syscall)(SYS_futex, &self->has_turn, FUTEX_WAIT, 0, NULL);
    }
    // A thread frees memory until its very end, which would change the addresses that others get.
    while (world->ending_thread && REAL(syscall)(SYS_tgkill, world->ending_process, world->ending_thread, 0) == 0) {
        REAL(sched_yield)();
    }
    world->ending_thread = 0;
}

bool block(const void *key, instant due) {
    int error = errno;
    self->key = key;
    self->due = due;
    pass_turn();
    await_turn();
    bool is_woken = self->key == NULL;
    self->key = NULL;
    errno = error;
    return is_woken;
}

int wake(const void *key, int count) {
    int woken = 0;
    for (struct thread *thread = world->threads; thread < world->threads + world->thread_count; thread++) {
        if (woken == count) break;
        if (!thread->exists || thread->key != key || thread->machine != self->machine) continue;
        thread->key = NULL;
        thread->due = world->now;
        woken++;
    }
    return woken;
}

void wake_at(int machine, const void *key, instant due) {
    if (!key) return;
    for (struct thread *thread = world->threads; thread < world->threads + world->thread_count; thread++) {
        if (thread->key == key && thread->machine == machine) thread->due = earlier(thread->due, due);
    }
}

void preempt(uint64_t count) {
    // The first process looks at the disks of the others, which must not change in the meantime.
    if ((self->machine == 0 && !world->is_alone) || random_below(count > 2 ? count * world->steadiness : count)) return;
    // Now and then, a thread stays away for long, as on a busy machine.
    instant longest = random_below(200) == 0 ? 30 * MILLISECOND : 100 * MICROSECOND;
    block(NULL, world->now + (instant)random_below((uint64_t)longest));
}

// Returns a number that depends on every switch between threads so far.
EXPORT uint64_t simulated_digest(void) {
    return world->digest;
}

// scripts/run-tests shows this number, so that a developer can tell whether a run has repeated another one.
__attribute__((destructor)) static void print_digest(void) {
    if (!self || !world->is_alone || self->machine != 0) return;
    dprintf(STDERR_FILENO, "Schedule: %08x\n", (unsigned)(simulated_digest() >> 32));
}
