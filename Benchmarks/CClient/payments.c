// Runs the transaction of pgbench at scale 10 with dqlite_client_write(), and prints the transactions per second.
// `scripts/benchmark postgres` creates the tables, and starts this program.
//
// Usage: payments ADDRESSES DATABASE CLIENTS SECONDS
#define _POSIX_C_SOURCE 200809L

#include <dqlite-client.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { DELTA = 1, ACCOUNT, TELLER, BRANCH };
enum { STATEMENTS = 5, SELECT = 1, MAXIMUM_CLIENTS = 256 };

static const char *const texts[STATEMENTS] = {
    "UPDATE pgbench_accounts SET abalance = abalance + ?1 WHERE aid = ?2",
    "SELECT abalance FROM pgbench_accounts WHERE aid = ?2",
    "UPDATE pgbench_tellers SET tbalance = tbalance + ?1 WHERE tid = ?3",
    "UPDATE pgbench_branches SET bbalance = bbalance + ?1 WHERE bid = ?4",
    "INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (?3, ?4, ?2, ?1, CURRENT_TIMESTAMP)"};

struct payer {
    dqlite_client *client;
    dqlite_client_stmt *statements[STATEMENTS];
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

// Waits for the result of each statement, as pgbench does.
static int pay(dqlite_client *client, void *context) {
    (void)client;
    struct payer *payer = context;
    for (int index = 0; index < STATEMENTS; index++) {
        int status = dqlite_client_step(payer->statements[index]);
        if (status != (index == SELECT ? DQLITE_CLIENT_ROW : DQLITE_CLIENT_DONE)) return status;
    }
    return DQLITE_CLIENT_OK;
}

static void *pay_until_end(void *argument) {
    struct payer *payer = argument;
    for (; now() < payer->end; payer->count++) {
        int values[] = {
            [DELTA] = rand_r(&payer->seed) % 10001 - 5000,
            [ACCOUNT] = rand_r(&payer->seed) % 1000000 + 1,
            [TELLER] = rand_r(&payer->seed) % 100 + 1,
            [BRANCH] = rand_r(&payer->seed) % 10 + 1};
        for (int index = 0; index < STATEMENTS; index++) {
            dqlite_client_stmt *stmt = payer->statements[index];
            for (int parameter = 1; parameter <= dqlite_client_parameter_count(stmt); parameter++) {
                check(payer->client, dqlite_client_bind_int64(stmt, parameter, values[parameter]));
            }
        }
        check(payer->client, dqlite_client_write(payer->client, pay, payer));
    }
    return NULL;
}

int main(int argc, char **argv) {
    static struct payer payers[MAXIMUM_CLIENTS];
    int clients = argc == 5 ? atoi(argv[3]) : 0;
    if (clients < 1 || clients > MAXIMUM_CLIENTS) {
        fputs("usage: payments ADDRESSES DATABASE CLIENTS SECONDS\n", stderr);
        return 2;
    }
    for (struct payer *payer = payers; payer < payers + clients; payer++) {
        int status = dqlite_client_open(argv[1], argv[2], &payer->client);
        check(payer->client, status);
        for (int index = 0; index < STATEMENTS; index++) {
            check(payer->client, dqlite_client_prepare(payer->client, texts[index], &payer->statements[index]));
        }
    }
    double start = now();
    srand((unsigned)(long long)(start * 1000));
    for (struct payer *payer = payers; payer < payers + clients; payer++) {
        payer->seed = (unsigned)rand();
        payer->end = start + atof(argv[4]);
        if (pthread_create(&payer->thread, NULL, pay_until_end, payer) != 0) return 1;
    }
    long count = 0;
    for (struct payer *payer = payers; payer < payers + clients; payer++) {
        pthread_join(payer->thread, NULL);
        count += payer->count;
    }
    printf("%.1f\n", (double)count / (now() - start));
}
