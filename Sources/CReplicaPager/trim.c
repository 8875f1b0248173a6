// Returns free memory to the system. glibc has a heap for almost every thread, and each keeps the memory of its busiest
// moment. Pages and entries pass through many threads, so a node would grow for hours until all heaps have had one.

#include <stdatomic.h>
#include <time.h>

#include "memory_limits.h"

#ifdef __GLIBC__
#include <malloc.h>

#define MINIMUM_PAUSE_NS 2000000000LL
#define PAUSE_FACTOR 500 // a program with a large heap spends at most this share of one processor here

static long long nanoseconds(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return now.tv_sec * 1000000000LL + now.tv_nsec;
}

void rp_memory_trim(void) {
    static atomic_llong next;
    long long now = nanoseconds(CLOCK_MONOTONIC), due = atomic_load(&next);
    if (now < due || !atomic_compare_exchange_strong(&next, &due, now + MINIMUM_PAUSE_NS)) return;
    long long start = nanoseconds(CLOCK_THREAD_CPUTIME_ID);
    malloc_trim(0);
    atomic_fetch_add(&next, (nanoseconds(CLOCK_THREAD_CPUTIME_ID) - start) * PAUSE_FACTOR);
}
#else
void rp_memory_trim(void) {
}
#endif
