// Time and randomness.
#include "system.h"

#include <sched.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/time.h>
#include <unistd.h>

// The time of day at the time 0: the start of 2030.
static const instant epoch = 1893456000 * SECOND;
static const int64_t million = 1000000;

// SplitMix64.
uint64_t random_below(uint64_t count) {
    uint64_t value = world->random += 0x9e3779b97f4a7c15;
    value = (value ^ value >> 30) * 0xbf58476d1ce4e5b9;
    value = (value ^ value >> 27) * 0x94d049bb133111eb;
    return count == 0 ? 0 : (value ^ value >> 31) % count;
}

void random_bytes(void *bytes, size_t count) {
    for (size_t index = 0; index < count; index++) ((uint8_t *)bytes)[index] = (uint8_t)random_below(256);
}

instant duration_of(const struct timespec *time) {
    // Leave room to add the current time.
    return earlier(time->tv_sec, NEVER / SECOND / 2) * SECOND + time->tv_nsec;
}

// Returns how far the monotonic clocks of this machine are ahead.
EXPORT instant simulated_clock_error(void) {
    const struct machine *machine = &world->machines[self->machine];
    return machine->clock_offset + (instant)((__int128)world->now * machine->drift / million);
}

EXPORT void simulated_set_clock(int machine, instant offset, int64_t drift) {
    world->machines[machine].clock_offset = offset;
    world->machines[machine].drift = drift;
}

EXPORT void simulated_set_time_of_day(int machine, instant offset) {
    world->machines[machine].day_offset = offset;
}

// Returns what this machine takes for the time of day at the time 0.
static instant own_epoch(void) {
    return epoch + world->machines[self->machine].day_offset;
}

instant instant_after(instant duration) {
    int64_t drift = world->machines[self->machine].drift;
    if (drift == 0 || duration <= 0) return world->now + duration;
    // Round up, so that no wait ends early.
    return world->now + (instant)((__int128)duration * million / (million + drift)) + 2;
}

instant instant_of(const struct timespec *time) {
    instant value = duration_of(time);
    return value >= epoch / 2 ? value - own_epoch() : instant_after(value - world->now - simulated_clock_error());
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *time) {
    if (!is_simulated()) return REAL(clock_gettime)(clock, time);
    preempt(100);
    // Work takes time, so that a loop which watches the clock ends.
    world->now += MICROSECOND / 2;
    bool is_day = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    instant now = world->now + (is_day ? own_epoch() : simulated_clock_error());
    *time = (struct timespec){now / SECOND, now % SECOND};
    return 0;
}

EXPORT int gettimeofday(struct timeval *restrict time, void *restrict zone) {
    (void)zone;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    *time = (struct timeval){now.tv_sec, now.tv_nsec / MICROSECOND};
    return 0;
}

EXPORT time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}

EXPORT int nanosleep(const struct timespec *duration, struct timespec *rest) {
    if (!is_simulated()) return REAL(nanosleep)(duration, rest);
    block(NULL, instant_after(duration_of(duration)));
    return 0;
}

EXPORT int usleep(useconds_t duration) {
    return nanosleep(&(struct timespec){duration / 1000000, duration % 1000000 * MICROSECOND}, NULL);
}

EXPORT unsigned sleep(unsigned duration) {
    return (unsigned)nanosleep(&(struct timespec){duration, 0}, NULL);
}

EXPORT int sched_yield(void) {
    return is_simulated() ? usleep(1) : REAL(sched_yield)();
}

EXPORT ssize_t getrandom(void *bytes, size_t count, unsigned flags) {
    if (!is_simulated()) return REAL(getrandom)(bytes, count, flags);
    random_bytes(bytes, count);
    return (ssize_t)count;
}

EXPORT int getentropy(void *bytes, size_t count) {
    return getrandom(bytes, count, 0) < 0 ? -1 : 0;
}

EXPORT void arc4random_buf(void *bytes, size_t count) {
    if (getrandom(bytes, count, 0) < 0) abort();
}
