// Runs the calls of the scenarios. Tests/ClientScenarios/clients.py describes the input and the output.
#include "../../Sources/CDqliteClient/internal.h"
#include "support.h"

#include <pthread.h>
#include <stdatomic.h>

enum { MAXIMUM_CALLS = 512 };

// Each call takes the first idle caller, so calls that follow each other use the same client.
static struct caller {
    dqlite_client *client;
    pthread_t thread;
    atomic_bool is_busy;
    char *line;
} callers[MAXIMUM_CALLS];

static int query(dqlite_client *client, const char *sql, char **value) {
    dqlite_client_stmt *stmt;
    int status = dqlite_client_prepare(client, sql, &stmt);
    if (!status && (status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW) {
        *value = strdup(dqlite_client_column_text(stmt, 0));
        status = dqlite_client_reset(stmt);
    }
    dqlite_client_finalize(stmt);
    return status;
}

struct transaction {
    const char *sql;
    char **value;
};

static int transact(dqlite_client *client, void *context) {
    struct transaction *transaction = context;
    free(*transaction->value);
    *transaction->value = NULL;
    return query(client, transaction->sql, transaction->value);
}

static int run(dqlite_client *client, const char *verb, const char *sql, char **value) {
    if (strcmp(verb, "execute") == 0) return dqlite_client_exec(client, sql);
    if (strcmp(verb, "query") == 0) return query(client, sql, value);
    return dqlite_client_write_repeatable(client, transact, &(struct transaction){sql, value});
}

// The scenarios expect one request for each call, as if the statement had been prepared earlier.
static int step(dqlite_client *client, const char *sql, char **value) {
    dqlite_client_stmt stmt = {.client = client, .sql = (char *)sql, .traits = dqlc_sql_scan(sql)};
    int status;
    while ((status = dqlite_client_step(&stmt)) == DQLITE_CLIENT_ROW) {
        free(*value);
        *value = strdup(dqlite_client_column_text(&stmt, 0));
    }
    dqlc_free_columns(&stmt);
    return status == DQLITE_CLIENT_DONE ? DQLITE_CLIENT_OK : status;
}

// Steps all SQL, as a binding does.
static int run_in_session(dqlite_client *client, const char *verb, const char *sql, char **value) {
    bool is_transaction = strcmp(verb, "transaction") == 0;
    int status = step(client, is_transaction ? "BEGIN IMMEDIATE" : sql, value);
    if (is_transaction && !status) {
        status = step(client, sql, value);
        if (!status) status = step(client, "COMMIT", value);
        if (status) dqlite_client_rollback(client);
    }
    CHECK_CLIENT(dqlite_client_transaction_state(client) == DQLITE_CLIENT_NO_TRANSACTION);
    if (status != DQLITE_CLIENT_SESSION_LOST || dqlite_client_error_outcome(client) != DQLITE_CLIENT_NOT_COMMITTED)
        return status;
    OK(dqlite_client_reset_session(client));
    return run_in_session(client, verb, sql, value);
}

static const char *result_of(const dqlite_client *client, int status) {
    if (dqlite_client_error_is_overload(client)) return "overload";
    if (dqlite_client_error_sqlite_code(client) == 5) return "busy";
    if (status == DQLITE_CLIENT_TIMEOUT) return "timeout";
    if (status == DQLITE_CLIENT_INTERRUPTED) return "canceled";
    return status == DQLITE_CLIENT_NO_LEADER ? "no-leader" : "error";
}

static void *answer(void *argument) {
    static const char *const outcomes[] = {"", "not-committed", "committed", "unknown"};
    struct caller *caller = argument;
    dqlite_client *client = caller->client;
    char *sql = strchr(caller->line, ' '), *value = NULL;
    *sql = 0;
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, strtol(sql + 1, &sql, 10)));
    bool steps_all = client->options[DQLITE_CLIENT_SESSION] && !client->renewal.setup;
    int status = (steps_all ? run_in_session : run)(client, caller->line, sql, &value);
    caller->is_busy = false;
    if (status) {
        const char *outcome = outcomes[dqlite_client_error_outcome(client)];
        printf("%s %s %s\n", result_of(client, status), outcome, dqlite_client_error_message(client));
    } else if (value) {
        printf("ok - %s\n", value);
    } else {
        printf("ok - %lld\n", (long long)dqlite_client_changes(client));
    }
    fflush(stdout);
    free(value);
    free(caller->line);
    return NULL;
}

void serve_scenario(const char *addresses, const char *database, const char *kind) {
    bool has_sessions = *kind, renews = strcmp(kind, "--renewing") == 0;
    char *line = NULL;
    for (size_t capacity = 0; getline(&line, &capacity, stdin) > 0;) {
        struct caller *caller = callers;
        if (strcmp(line, "cancel\n") == 0) {
            for (; caller->client; caller++) dqlite_client_interrupt(caller->client);
            continue;
        }
        while (caller->is_busy) CHECK(++caller < callers + MAXIMUM_CALLS - 1);
        if (caller->client) {
            pthread_join(caller->thread, NULL);
        } else {
            CHECK(dqlite_client_open(addresses, database, &caller->client) == DQLITE_CLIENT_OK);
            CHECK(dqlite_client_set_option(caller->client, DQLITE_CLIENT_HEARTBEATS, 1) == DQLITE_CLIENT_OK);
            CHECK(dqlite_client_set_option(caller->client, DQLITE_CLIENT_SESSION, has_sessions) == DQLITE_CLIENT_OK);
            CHECK(!renews || dqlite_client_set_session_setup(caller->client, "PRAGMA recursive_triggers = ON") == 0);
        }
        caller->is_busy = true;
        caller->line = strdup(line);
        CHECK(pthread_create(&caller->thread, NULL, answer, caller) == 0);
    }
    free(line);
    for (struct caller *caller = callers; caller->client; caller++) {
        pthread_join(caller->thread, NULL);
        dqlite_client_close(caller->client);
    }
}
