// Reads all rows of the table `narrow`. Prints a checksum of their values, and the CPU seconds of this process and of
// the server. Benchmarks/Python/features.py creates the table, and starts this program.
//
// Usage: rows dqlite ADDRESS DATABASE NODE_PID
//        rows postgres SOURCE
#define _POSIX_C_SOURCE 200809L

#include <dqlite-client.h>
#include <postgresql/libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static const char query[] = "SELECT id, name, score FROM narrow";

static void check(int has_succeeded, const char *message) {
    if (has_succeeded) return;
    fprintf(stderr, "error: %s\n", message);
    exit(1);
}

static double seconds_of(pid_t process) {
    clockid_t clock;
    struct timespec time;
    check(clock_getcpuclockid(process, &clock) == 0 && clock_gettime(clock, &time) == 0, "cannot read a CPU time");
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static double read_ours(void *client) {
    dqlite_client_stmt *stmt;
    double sum = 0;
    int status = dqlite_client_prepare(client, query, &stmt);
    check(status == DQLITE_CLIENT_OK, dqlite_client_error_message(client));
    while ((status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW) {
        sum += (double)dqlite_client_column_int64(stmt, 0) + (double)strlen(dqlite_client_column_text(stmt, 1)) +
               dqlite_client_column_double(stmt, 2);
    }
    check(status == DQLITE_CLIENT_DONE, dqlite_client_error_message(client));
    dqlite_client_finalize(stmt);
    return sum;
}

static double read_theirs(void *connection) {
    PGresult *result = PQexec(connection, query);
    double sum = 0;
    check(PQresultStatus(result) == PGRES_TUPLES_OK, PQerrorMessage(connection));
    for (int row = 0, count = PQntuples(result); row < count; row++) {
        sum += (double)atoll(PQgetvalue(result, row, 0)) + (double)strlen(PQgetvalue(result, row, 1)) +
               atof(PQgetvalue(result, row, 2));
    }
    PQclear(result);
    return sum;
}

static void measure(double (*read_rows)(void *), void *connection, pid_t server) {
    double start = seconds_of(0) + seconds_of(server);
    double sum = read_rows(connection);
    printf("%.2f %f\n", sum, seconds_of(0) + seconds_of(server) - start);
}

int main(int argc, char **argv) {
    if (argc == 5 && strcmp(argv[1], "dqlite") == 0) {
        dqlite_client *client;
        int status = dqlite_client_open(argv[2], argv[3], &client);
        if (status == DQLITE_CLIENT_OK) status = dqlite_client_connect(client);
        check(status == DQLITE_CLIENT_OK, dqlite_client_error_message(client));
        measure(read_ours, client, atoi(argv[4]));
        dqlite_client_close(client);
    } else {
        check(argc == 3 && strcmp(argv[1], "postgres") == 0, "wrong arguments; see the top of rows.c");
        PGconn *connection = PQconnectdb(argv[2]);
        check(PQstatus(connection) == CONNECTION_OK, PQerrorMessage(connection));
        measure(read_theirs, connection, PQbackendPID(connection));
        PQfinish(connection);
    }
}
