// Begins writes at a fixed rate with a timeout of 2 s, and prints the successes per second of the second half.
//
// Usage: overload ADDRESS THREADS RATE SECONDS SQL
#include <dqlite-client.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static const char *address, *sql;
static double start, rate, duration;
static atomic_int calls, successes;

static double elapsed(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9 - start;
}

static void *write_until_end(void *argument) {
    dqlite_client *client;
    dqlite_client_stmt *stmt = NULL;
    if (dqlite_client_open(address, "benchmark", &client) || dqlite_client_prepare(client, sql, &stmt) ||
        dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 2000)) {
        fprintf(stderr, "error: %s\n", dqlite_client_error_message(client));
        exit(1);
    }
    for (double due; (due = calls++ / rate) < duration && elapsed() < duration;) {
        long long pause = (long long)((due - elapsed()) * 1e9);
        if (pause > 0) nanosleep(&(struct timespec){pause / 1000000000, pause % 1000000000}, NULL);
        int status;
        while ((status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW) continue;
        if (status == DQLITE_CLIENT_DONE && elapsed() >= duration / 2 && elapsed() < duration) successes++;
    }
    dqlite_client_finalize(stmt);
    dqlite_client_close(client);
    return argument;
}

int main(int argc, char **argv) {
    if (argc != 6) return 2;
    address = argv[1], rate = atof(argv[3]), duration = atof(argv[4]), sql = argv[5];
    int count = atoi(argv[2]);
    pthread_t threads[count];
    start = elapsed();
    for (int index = 0; index < count; index++) {
        if (pthread_create(&threads[index], NULL, write_until_end, NULL) != 0) return 1;
    }
    for (int index = 0; index < count; index++) pthread_join(threads[index], NULL);
    printf("%f\n", successes / (duration / 2));
    return 0;
}
