// Time, pauses, and interrupts. dqlc_wait() is the only place where a call waits for the network.
#include "internal.h"

#include <errno.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <time.h>

static int64_t microseconds(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

int64_t dqlc_now(void) {
    return microseconds() / 1000;
}

int64_t dqlc_patience(const dqlite_client *client, int option) {
    int64_t shortest = client->link ? 4 * client->link->round_trip : 0;
    return client->options[option] > shortest ? client->options[option] : shortest;
}

void dqlc_wait(dqlite_client *client, struct pollfd *sockets, size_t count, int64_t until) {
    // A signal that arrives just before poll() does not end it, so the hook also runs at this interval.
    enum { HOOK_INTERVAL = 100 };
    if (client->hook && client->hook_due < until) until = client->hook_due;
    int64_t duration = until - dqlc_now();
    sockets[count] = (struct pollfd){.fd = client->wake[0], .events = POLLIN};
    // Callers check their state and the time again, so an early return is harmless.
    int ready = poll(sockets, (nfds_t)count + 1, duration < 0 ? 0 : duration > INT_MAX ? INT_MAX : (int)duration);
    if (client->hook && (ready < 0 || dqlc_now() >= client->hook_due)) {
        client->hook_due = dqlc_now() + HOOK_INTERVAL;
        if (dqlc_run_hook(client)) atomic_store(&client->is_interrupted, true);
    }
    if (ready <= 0 || !sockets[count].revents) return;
    char bytes[256];
    dqlc_stream_read(&(struct dqlc_stream){.socket = client->wake[0]}, bytes, sizeof bytes);
}

// Returns whether the socket is ready. A late success counts as waste, too: it shows that other threads need the
// processor, and a thread that has yielded to them runs again later than one that is woken.
static bool poll_briefly(dqlite_client *client, struct pollfd *socket, int64_t start, int64_t limit) {
    // The client repays each wasted microsecond with 100 without polling, and may owe 0.1 s. One attempt costs at most
    // 1 s, even if the process was stopped during it.
    enum { PRICE = 100, CREDIT = 100000, HIGHEST_COST = 1000000 };
    if (client->polling_repaid > start + CREDIT) return false;
    bool is_ready;
    int64_t duration;
    do {
        // The node may be waiting for this processor.
        sched_yield();
        is_ready = poll(socket, 1, 0) > 0;
        duration = microseconds() - start;
    } while (!is_ready && duration < limit);
    if (duration >= limit) {
        if (client->polling_repaid < start) client->polling_repaid = start;
        client->polling_repaid += duration < HIGHEST_COST / PRICE ? duration * PRICE : HIGHEST_COST;
    }
    return is_ready;
}

void dqlc_wait_for_response(dqlite_client *client, int64_t until) {
    struct pollfd sockets[2] = {dqlc_link_pollfd(client->link)};
    int64_t limit = client->options[DQLITE_CLIENT_BUSY_POLL_US], start = microseconds();
    // A wait with sleep includes the time for waking up, so it can be much longer than polling would have been.
    bool is_near = client->last_wait > 0 && client->last_wait < 4 * limit;
    if (!is_near || !poll_briefly(client, sockets, start, limit)) dqlc_wait(client, sockets, 1, until);
    client->last_wait = microseconds() - start;
}

void dqlite_client_interrupt(dqlite_client *client) {
    int saved = errno;
    atomic_store(&client->is_interrupted, true);
    dqlc_stream_write(&(struct dqlc_stream){.socket = client->wake[1]}, "", 1);
    errno = saved;
}

void dqlite_client_set_interrupt_hook(dqlite_client *client, dqlite_client_interrupt_hook *hook, void *context) {
    client->hook = hook;
    client->hook_context = context;
}

bool dqlc_is_interrupted(const dqlite_client *client) {
    return atomic_load(&client->is_interrupted) && !client->call.ignores_interrupts;
}

int dqlc_start_thread(pthread_t *thread, void *(*run)(void *), void *argument) {
    sigset_t all, previous;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    int status = pthread_create(thread, NULL, run, argument);
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    return status;
}

int64_t dqlc_jitter(dqlite_client *client, int64_t duration) {
    client->random = client->random * 6364136223846793005u + 1442695040888963407u;
    return duration - (int64_t)(client->random >> 33) % (duration / 2 + 1);
}

int64_t dqlc_backoff(dqlite_client *client, int64_t *backoff) {
    int64_t maximum = client->options[DQLITE_CLIENT_MAXIMUM_BACKOFF_MS];
    *backoff = *backoff == 0 ? client->options[DQLITE_CLIENT_INITIAL_BACKOFF_MS] : 2 * *backoff;
    if (*backoff > maximum) *backoff = maximum;
    return dqlc_jitter(client, *backoff);
}
