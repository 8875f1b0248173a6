// Checks that the test programs share. A failed check ends the program.
#ifndef SUPPORT_H
#define SUPPORT_H

#include <dqlite-client.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(condition) check(condition, #condition, NULL, __FILE__, __LINE__)
// These need a variable `client`.
#define CHECK_CLIENT(condition) check(condition, #condition, client, __FILE__, __LINE__)
#define OK(call) CHECK_CLIENT((call) == DQLITE_CLIENT_OK)
#define ROW(stmt) CHECK_CLIENT(dqlite_client_step(stmt) == DQLITE_CLIENT_ROW)
#define DONE(stmt) CHECK_CLIENT(dqlite_client_step(stmt) == DQLITE_CLIENT_DONE)
#define FAILS(call, code, outcome, text)                                                                               \
    CHECK_CLIENT(                                                                                                      \
        (call) == DQLITE_CLIENT_##code && has_error(client, DQLITE_CLIENT_##code, DQLITE_CLIENT_##outcome, text))
#define RUN(test, ...) (fprintf(stderr, "%s\n", #test), test(__VA_ARGS__))

void check(bool holds, const char *condition, const dqlite_client *client, const char *file, int line);
bool has_error(const dqlite_client *client, int code, int outcome, const char *text);

// Opens a client whose time limits are so long that a busy machine does not reach them.
dqlite_client *open_patiently(const char *addresses, const char *database);
dqlite_client_stmt *prepare(dqlite_client *client, const char *sql);
// Returns the only value of a query.
int64_t integer(dqlite_client *client, const char *sql);
void pause_briefly(void);
// Asks run.py for a fault or its repair, and waits until it is done.
void command(const char *verb, const char *address);

void test_decoding(void);
void test_mocks(void);
void test_polling(void);
void test_statements(const char *addresses);
void test_reading(const char *addresses);
void test_scripts(const char *addresses);
void test_conversions(const char *addresses);
void test_settings(const char *addresses);
void test_sessions(const char *addresses);
void test_renewal(const char *addresses);
void test_callbacks(const char *addresses);
void test_once(const char *addresses);
void test_optimistic(const char *addresses);
// These need a single node that limits the duration of transactions. The second one freezes it.
void test_repetition_in_one_session(const char *addresses);
void test_timeout_of_a_reset(const char *addresses);
void test_tokens(const char *path);
void test_batches(const char *addresses);
void test_processes(const char *addresses);
void test_live(const char *addresses, bool has_faults);
void test_failover(const char *addresses);
void test_once_in_failovers(const char *addresses);
void test_ledger(const char *addresses);
// The arguments are the addresses, the three files, the name or an empty string, and a time limit in milliseconds.
void try_tls(char **arguments);
// Runs the calls of Tests/ClientScenarios. The kind of the clients is "", "--session", or "--renewing".
void serve_scenario(const char *addresses, const char *database, const char *kind);

#endif
