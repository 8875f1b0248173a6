// Places orders from several threads, and prints their number and their rate. `scripts/benchmark postgres` creates the
// tables, and starts this program. Benchmarks/GoDriver/orders.go describes an order.
//
// Usage: orders write|optimistic|batch CLIENTS SECONDS ADDRESSES DATABASE
#define _POSIX_C_SOURCE 200809L

#include <dqlite-client.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { CUSTOMER = 1, PRODUCT };
enum { QUERIES = 2, STATEMENTS = 4, ROWS = 10000, MAXIMUM_CLIENTS = 256 };

static const char *const texts[STATEMENTS] = {
    "SELECT name FROM customer WHERE id = ?1", "SELECT price, stock FROM product WHERE id = ?2",
    "UPDATE product SET stock = stock - 1 WHERE id = ?2",
    "INSERT INTO sale (customer, product) VALUES (?1, ?2) RETURNING id"};

struct buyer {
    dqlite_client *client;
    dqlite_client_stmt *statements[STATEMENTS];
    dqlite_client_batch *batch;
    int (*order)(struct buyer *);
    pthread_t thread;
    unsigned seed;
    double end;
    long count;
};

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void check(const dqlite_client *client, int status) {
    if (status == DQLITE_CLIENT_OK) return;
    fprintf(stderr, "error: %s\n", dqlite_client_error_message(client));
    exit(1);
}

// Waits for the results of the first `direct` statements, as pgbench does, and adds the others to the batch.
static int run(struct buyer *buyer, int direct, dqlite_client_batch *batch) {
    for (int index = 0; index < STATEMENTS; index++) {
        dqlite_client_stmt *stmt = buyer->statements[index];
        int status =
            index < direct ? dqlite_client_step(stmt) : dqlite_client_batch_add(batch, stmt, DQLITE_CLIENT_ANY_CHANGES);
        while (status == DQLITE_CLIENT_ROW) status = dqlite_client_step(stmt);
        if (status != DQLITE_CLIENT_OK && status != DQLITE_CLIENT_DONE) return status;
    }
    return DQLITE_CLIENT_OK;
}

static int run_all(dqlite_client *client, void *buyer) {
    (void)client;
    return run(buyer, STATEMENTS, NULL);
}

static int run_queries(dqlite_client *client, dqlite_client_batch *writes, void *buyer) {
    (void)client;
    return run(buyer, QUERIES, writes);
}

static int order_with_lock(struct buyer *buyer) {
    return dqlite_client_write(buyer->client, run_all, buyer);
}

static int order_optimistically(struct buyer *buyer) {
    return dqlite_client_optimistic_repeatable(buyer->client, buyer->batch, run_queries, buyer);
}

static int order_as_batch(struct buyer *buyer) {
    check(buyer->client, run(buyer, 0, buyer->batch));
    return dqlite_client_batch_run(buyer->batch);
}

static void *order_until_end(void *argument) {
    struct buyer *buyer = argument;
    for (; now() < buyer->end; buyer->count++) {
        int values[] = {[CUSTOMER] = rand_r(&buyer->seed) % ROWS + 1, [PRODUCT] = rand_r(&buyer->seed) % ROWS + 1};
        for (int index = 0; index < STATEMENTS; index++) {
            dqlite_client_stmt *stmt = buyer->statements[index];
            for (int parameter = 1; parameter <= dqlite_client_parameter_count(stmt); parameter++) {
                check(buyer->client, dqlite_client_bind_int64(stmt, parameter, values[parameter]));
            }
        }
        dqlite_client_batch_clear(buyer->batch);
        check(buyer->client, buyer->order(buyer));
    }
    return NULL;
}

int main(int argc, char **argv) {
    static struct buyer buyers[MAXIMUM_CLIENTS];
    int clients = argc == 6 ? atoi(argv[2]) : 0;
    int (*order)(struct buyer *) = NULL;
    if (clients > 0 && strcmp(argv[1], "write") == 0) order = order_with_lock;
    if (clients > 0 && strcmp(argv[1], "optimistic") == 0) order = order_optimistically;
    if (clients > 0 && strcmp(argv[1], "batch") == 0) order = order_as_batch;
    if (order == NULL || clients > MAXIMUM_CLIENTS) {
        fputs("usage: orders write|optimistic|batch CLIENTS SECONDS ADDRESSES DATABASE\n", stderr);
        return 2;
    }
    for (struct buyer *buyer = buyers; buyer < buyers + clients; buyer++) {
        int status = dqlite_client_open(argv[4], argv[5], &buyer->client);
        check(buyer->client, status);
        check(buyer->client, dqlite_client_batch_new(buyer->client, &buyer->batch));
        for (int index = 0; index < STATEMENTS; index++) {
            check(buyer->client, dqlite_client_prepare(buyer->client, texts[index], &buyer->statements[index]));
        }
    }
    double start = now();
    srand((unsigned)(long long)(start * 1000));
    for (struct buyer *buyer = buyers; buyer < buyers + clients; buyer++) {
        buyer->order = order;
        buyer->seed = (unsigned)rand();
        buyer->end = start + atof(argv[3]);
        if (pthread_create(&buyer->thread, NULL, order_until_end, buyer) != 0) return 1;
    }
    long count = 0;
    for (struct buyer *buyer = buyers; buyer < buyers + clients; buyer++) {
        pthread_join(buyer->thread, NULL);
        count += buyer->count;
    }
    printf("%ld %.1f\n", count, (double)count / (now() - start));
}
