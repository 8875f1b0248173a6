// Tests busy polling with a simulated clock and socket. The linker sends the library's calls to the wrappers here.
#include "../../Sources/CDqliteClient/internal.h"
#include "support.h"

#include <time.h>

// All times are microseconds. Without `is_active`, the wrappers call the system.
static _Thread_local struct simulation {
    bool is_active;
    int64_t now, arrival;
    // The time for which other threads run when this one yields.
    int64_t yield;
    // The totals of the time spent polling, and of the waits that slept.
    int64_t polling, sleeps;
} simulation;

int __real_clock_gettime(clockid_t clock, struct timespec *time);
int __real_poll(struct pollfd *sockets, nfds_t count, int timeout);
int __real_sched_yield(void);

int __wrap_clock_gettime(clockid_t clock, struct timespec *time) {
    if (!simulation.is_active) return __real_clock_gettime(clock, time);
    *time = (struct timespec){simulation.now / 1000000, simulation.now % 1000000 * 1000};
    return 0;
}

int __wrap_poll(struct pollfd *sockets, nfds_t count, int timeout) {
    if (!simulation.is_active) return __real_poll(sockets, count, timeout);
    if (timeout == 0) {
        simulation.now++;
        simulation.polling++;
    } else {
        simulation.sleeps++;
        if (simulation.now < simulation.arrival) simulation.now = simulation.arrival;
    }
    return simulation.now >= simulation.arrival;
}

int __wrap_sched_yield(void) {
    if (!simulation.is_active) return __real_sched_yield();
    simulation.now += simulation.yield;
    simulation.polling += simulation.yield;
    return 0;
}

static dqlite_client *start(void) {
    simulation = (struct simulation){.is_active = true};
    dqlite_client *client = open_patiently("127.0.0.1:1", "test");
    client->link = dqlc_link_open(dqlc_socket(AF_UNIX), "", &client->transport, &client->error);
    CHECK(client->link != NULL);
    return client;
}

static void stop(dqlite_client *client) {
    dqlite_client_close(client);
    simulation.is_active = false;
}

static void await(dqlite_client *client, int responses, int64_t latency) {
    for (int index = 0; index < responses; index++) {
        simulation.arrival = simulation.now + latency;
        dqlc_wait_for_response(client, dqlc_now() + 5000);
        CHECK(simulation.now >= simulation.arrival);
    }
}

static void only_quick_nodes_are_polled(void) {
    dqlite_client *client = start();
    await(client, 1000, 400);
    CHECK(simulation.polling == 0 && simulation.sleeps == 1000);
    await(client, 1000, 30);
    CHECK(simulation.polling == 999 * 30 && simulation.sleeps == 1001);
    simulation.polling = 0;
    await(client, 1000, 5000);
    CHECK(simulation.polling == 100);
    stop(client);
}

// The responses arrive just too late, or other threads keep the processor, or the process is stopped for an hour.
static void useless_polling_is_limited(void) {
    const struct { int64_t latency, yield; } cases[] = {{150, 0}, {30, 3000}, {30, 3600000000}};
    for (size_t index = 0; index < sizeof cases / sizeof *cases; index++) {
        dqlite_client *client = start();
        simulation.yield = cases[index].yield;
        bool is_stopped = simulation.yield > 1000000;
        await(client, is_stopped ? 2 : 100000, cases[index].latency);
        CHECK(simulation.polling > 0);
        CHECK(is_stopped || simulation.polling < simulation.now / 100 + 1000 + 100 + simulation.yield);

        // Polling resumes within a second.
        simulation.yield = 0;
        await(client, 1000000 / 30, 30);
        simulation.sleeps = 0;
        await(client, 1000, 30);
        CHECK(simulation.sleeps == 0);
        stop(client);
    }
}

static void polling_follows_its_option(void) {
    dqlite_client *client = start();
    FAILS(dqlite_client_set_option(client, DQLITE_CLIENT_BUSY_POLL_US, -1), MISUSE, NOT_COMMITTED, "invalid value -1");
    FAILS(
        dqlite_client_set_option(client, DQLITE_CLIENT_BUSY_POLL_US, 1001), MISUSE, NOT_COMMITTED,
        "expected 0 to 1000 microseconds");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_BUSY_POLL_US, 0));
    await(client, 1000, 1);
    CHECK(simulation.polling == 0 && simulation.sleeps == 1000);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_BUSY_POLL_US, 1000));
    await(client, 1000, 900);
    CHECK(simulation.sleeps == 1000);
    stop(client);
}

void test_polling(void) {
    RUN(only_quick_nodes_are_polled);
    RUN(useless_polling_is_limited);
    RUN(polling_follows_its_option);
}
