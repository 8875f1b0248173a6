// The tests of libdqlite-client. run.py builds and starts this program.
#include "support.h"

#include <dirent.h>
#include <time.h>

void check(bool holds, const char *condition, const dqlite_client *client, const char *file, int line) {
    if (holds) return;
    fprintf(stderr, "%s:%d: error: %s\n", file, line, condition);
    if (client) {
        fprintf(
            stderr, "code %d, SQLite's code %d, outcome %d: %s\n", dqlite_client_error_code(client),
            dqlite_client_error_sqlite_code(client), dqlite_client_error_outcome(client),
            dqlite_client_error_message(client));
    }
    _Exit(1);
}

bool has_error(const dqlite_client *client, int code, int outcome, const char *text) {
    return dqlite_client_error_code(client) == code && dqlite_client_error_outcome(client) == outcome &&
           strstr(dqlite_client_error_message(client), text);
}

dqlite_client *open_patiently(const char *addresses, const char *database) {
    dqlite_client *client;
    int status = dqlite_client_open(addresses, database, &client);
    OK(status);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 120000));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS, 120000));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_LIVENESS_TIMEOUT_MS, 120000));
    return client;
}

dqlite_client_stmt *prepare(dqlite_client *client, const char *sql) {
    dqlite_client_stmt *stmt;
    OK(dqlite_client_prepare(client, sql, &stmt));
    return stmt;
}

int64_t integer(dqlite_client *client, const char *sql) {
    dqlite_client_stmt *stmt = prepare(client, sql);
    ROW(stmt);
    CHECK(dqlite_client_column_type(stmt, 0) == DQLITE_CLIENT_INTEGER);
    int64_t value = dqlite_client_column_int64(stmt, 0);
    DONE(stmt);
    dqlite_client_finalize(stmt);
    return value;
}

void pause_briefly(void) {
    nanosleep(&(struct timespec){.tv_nsec = 2000000}, NULL);
}

void command(const char *verb, const char *address) {
    printf("%s %s\n", verb, address);
    fflush(stdout);
    CHECK(getchar() == '\n');
}

static int open_files(void) {
    int count = 0;
    DIR *folder = opendir("/dev/fd");
    CHECK(folder != NULL);
    while (readdir(folder)) count++;
    closedir(folder);
    return count;
}

int main(int argc, char **argv) {
    int files = open_files();
    if (argc == 2 && strcmp(argv[1], "mocks") == 0) {
        test_decoding();
        test_mocks();
        test_polling();
    } else if (argc == 3 && strcmp(argv[1], "tokens") == 0) {
        test_tokens(argv[2]);
    } else if (argc == 3 && strcmp(argv[1], "statements") == 0) {
        test_statements(argv[2]);
        test_reading(argv[2]);
        test_scripts(argv[2]);
        test_conversions(argv[2]);
        test_settings(argv[2]);
        test_sessions(argv[2]);
        test_renewal(argv[2]);
        test_callbacks(argv[2]);
        test_once(argv[2]);
        test_optimistic(argv[2]);
        test_batches(argv[2]);
        test_processes(argv[2]);
        test_live(argv[2], false);
    } else if (argc == 3 && strcmp(argv[1], "failover") == 0) {
        test_failover(argv[2]);
        test_once_in_failovers(argv[2]);
        test_ledger(argv[2]);
        test_live(argv[2], true);
    } else if (argc == 3 && strcmp(argv[1], "limits") == 0) {
        RUN(test_repetition_in_one_session, argv[2]);
        RUN(test_timeout_of_a_reset, argv[2]);
    } else if (argc == 8 && strcmp(argv[1], "tls") == 0) {
        try_tls(argv + 2);
    } else if (argc == 4 && strcmp(argv[1], "scenario") == 0) {
        serve_scenario(argv[2], argv[3], "");
    } else if (argc == 5 && strcmp(argv[1], "scenario") == 0) {
        serve_scenario(argv[3], argv[4], argv[2]);
    } else {
        fputs(
            "usage: tests mocks | tokens FILE | statements|failover|limits ADDRESSES | tls ... | scenario ...\n",
            stderr);
        return 2;
    }
    // A thread that has looked up a name may still be closing its socket.
    for (int attempt = 0; attempt < 10000 && open_files() != files; attempt++) pause_briefly();
    CHECK(open_files() == files);
    return 0;
}
