// Time, pauses, and interrupts. dqlc_wait() is the only place where the library blocks.
#include "internal.h"

#include <errno.h>
#include <limits.h>
#include <time.h>

int64_t dqlc_now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

void dqlc_wait(dqlite_client *client, struct pollfd *sockets, size_t count, int64_t until) {
    int64_t duration = until - dqlc_now();
    sockets[count] = (struct pollfd){.fd = client->wake[0], .events = POLLIN};
    // Callers check their state and the time again, so an early return is harmless.
    if (poll(sockets, (nfds_t)count + 1, duration < 0 ? 0 : duration > INT_MAX ? INT_MAX : (int)duration) <= 0) return;
    char bytes[256];
    if (sockets[count].revents) dqlc_stream_read(&(struct dqlc_stream){.socket = client->wake[0]}, bytes, sizeof bytes);
}

void dqlite_client_interrupt(dqlite_client *client) {
    int saved = errno;
    atomic_store(&client->is_interrupted, true);
    dqlc_stream_write(&(struct dqlc_stream){.socket = client->wake[1]}, "", 1);
    errno = saved;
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
