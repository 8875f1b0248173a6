// Runs the workloads of `scripts/benchmark standard` on PostgreSQL or on plain SQLite, with a thread for each client.
// It has the same input and output as Benchmarks/StandardBenchmark, and keeps its connections between rounds.
//
// Usage: standard-client QUERIES postgres SOURCE
//        standard-client QUERIES sqlite FILE
#define _XOPEN_SOURCE 700

#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "workloads.h"

enum { MAX_CLIENTS = 90, BUCKETS = 1000, ROWS = 100000 };

typedef void workload(struct session *session);

static struct client {
    pthread_t thread;
    struct session *session;
    workload *work;
    double end;
    long seed;
    long latencies[BUCKETS];
} clients[MAX_CLIENTS];

static _Thread_local unsigned short random_state[3];

int number(int lowest, int highest) {
    return lowest + (int)(erand48(random_state) * (highest - lowest + 1));
}

static void point_select(struct session *session) {
    run(session, "point", "i", number(1, ROWS));
}

static void select_points_and_ranges(struct session *session) {
    static const char *const ranges[] = {"simpleRange", "sumOfRange", "orderedRange", "distinctRange"};
    for (int count = 0; count < 10; count++) point_select(session);
    for (int index = 0; index < 4; index++) {
        int first = number(1, ROWS);
        run(session, ranges[index], "ii", first, first + 99);
    }
}

static void read_only(struct session *session) {
    begin_read(session);
    select_points_and_ranges(session);
    commit(session);
}

// Fills a text with groups of 11 digits and hyphens between them, as sysbench does.
static const char *digits(char *text, int groups) {
    for (int index = 0; index < groups * 12; index++) text[index] = index % 12 == 11 ? '-' : (char)number('0', '9');
    text[groups * 12 - 1] = '\0';
    return text;
}

static void read_write(struct session *session) {
    char text[120], pad[60];
    begin_write(session);
    select_points_and_ranges(session);
    run(session, "updateIndexed", "i", number(1, ROWS));
    run(session, "updateUnindexed", "ti", digits(text, 10), number(1, ROWS));
    int id = number(1, ROWS);
    run(session, "removeRow", "i", id);
    run(session, "addRow", "iitt", id, number(1, ROWS), digits(text, 10), digits(pad, 5));
    commit(session);
}

static void page(struct session *session) {
    int id = number(1, ROWS);
    begin_read(session);
    for (int count = 0; count < 10; count++) {
        run(session, "article", "i", id);
        id = integer_at(session, 0, 0);
    }
    commit(session);
}

static workload *workload_named(const char *name) {
    if (strcmp(name, "tpcc") == 0) return tpcc;
    if (strcmp(name, "oltp_read_write") == 0) return read_write;
    if (strcmp(name, "oltp_read_only") == 0) return read_only;
    if (strcmp(name, "oltp_point_select") == 0) return point_select;
    check(strcmp(name, "page") == 0, "the workload is unknown");
    return page;
}

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void *repeat(void *argument) {
    struct client *client = argument;
    memcpy(random_state, &client->seed, sizeof random_state);
    double start = now();
    do {
        client->work(client->session);
        double finish = now();
        client->latencies[(int)fmin(40 * log((finish - start) * 1e9 + 1), BUCKETS - 1)]++;
        start = finish;
    } while (start < client->end);
    return NULL;
}

static void run_round(workload *work, int count, double seconds) {
    double began = now();
    for (struct client *client = clients; client < clients + count; client++) {
        *client = (struct client){.session = client->session, .work = work, .end = began + seconds, .seed = random()};
        check(pthread_create(&client->thread, NULL, repeat, client) == 0, "cannot start a thread");
    }
    for (int index = 0; index < count; index++) pthread_join(clients[index].thread, NULL);
    printf("%f", now() - began);
    for (int bucket = 0; bucket < BUCKETS; bucket++) {
        long sum = 0;
        for (int index = 0; index < count; index++) sum += clients[index].latencies[bucket];
        printf(" %ld", sum);
    }
    printf("\n");
    fflush(stdout);
}

int main(int argc, char **argv) {
    check(argc == 4, "usage: standard-client QUERIES postgres|sqlite SOURCE");
    read_statements(argv[1]);
    char name[32];
    int count;
    double seconds;
    while (scanf("%31s %*s %d %lf", name, &count, &seconds) == 3) {
        check(count <= MAX_CLIENTS, "there are too many clients");
        for (struct client *client = clients; client < clients + count; client++) {
            if (client->session != NULL) continue;
            client->session = strcmp(argv[2], "postgres") == 0 ? open_postgres(argv[3]) : open_sqlite(argv[3]);
        }
        run_round(workload_named(name), count, seconds);
    }
    return 0;
}
