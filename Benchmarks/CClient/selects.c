// Selects rows by key with libdqlite-client, and prints the selects per second. See compare.py.
#include <dqlite-client.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void require(int condition, const dqlite_client *client) {
    if (condition) return;
    fprintf(stderr, "error: wrong result: %s\n", dqlite_client_error_message(client));
    exit(1);
}

int main(int argc, char **argv) {
    if (argc != 3) return fputs("usage: selects ADDRESS COUNT\n", stderr), 2;
    dqlite_client *client;
    dqlite_client_stmt *select = NULL;
    int status = dqlite_client_open(argv[1], "benchmark", &client);
    if (!status) status = dqlite_client_prepare(client, "SELECT id, name FROM item WHERE id = ?", &select);
    require(status == DQLITE_CLIENT_OK, client);
    long count = atol(argv[2]);
    double start = now();
    for (long index = 0; index < count; index++) {
        int64_t key = index * 7919 % 10000 + 1;
        dqlite_client_bind_int64(select, 1, key);
        require(dqlite_client_step(select) == DQLITE_CLIENT_ROW, client);
        require(dqlite_client_column_int64(select, 0) == key && dqlite_client_column_size(select, 1) == 100, client);
        dqlite_client_reset(select);
    }
    printf("%f\n", (double)count / (now() - start));
    dqlite_client_finalize(select);
    dqlite_client_close(client);
    return 0;
}
