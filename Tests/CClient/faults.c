// Tests with servers that send garbage, stop in the middle, stall, or fail at a chosen request.
#include "../../Sources/CDqliteClient/internal.h"
#include "mock.h"
#include "support.h"

#include <errno.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#define BYTES(literal) .bytes = literal, .size = sizeof literal - 1
#define EXEC DQLITE__REQUEST__BODY_EXEC_SQL
#define QUERY DQLITE__REQUEST__BODY_QUERY_SQL
#define OPEN DQLITE__REQUEST__BODY_OPEN
#define WRITE "DELETE FROM t RETURNING n"

static Dqlite__FailureResponse failure(uint64_t code, Dqlite__WriteOutcome outcome) {
    Dqlite__FailureResponse failure = DQLITE__FAILURE_RESPONSE__INIT;
    failure.code = code;
    failure.outcome = outcome;
    return failure;
}

static dqlite_client *start(struct mock *mock) {
    mock_start(mock);
    dqlite_client *client = open_patiently(mock->address, "test");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_INITIAL_BACKOFF_MS, 1));
    return client;
}

static void stop(struct mock *mock, dqlite_client *client) {
    dqlite_client_close(client);
    mock_stop(mock);
}

static int step_to_end(dqlite_client *client, const char *sql, int *rows) {
    dqlite_client_stmt *stmt = prepare(client, sql);
    int status;
    for (*rows = 0; (status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW;) ++*rows;
    dqlite_client_finalize(stmt);
    return status;
}

static void invalid_settings_are_errors(void) {
    const char *invalid[] = {"host", "host:", ":1", "host:65536", "host:-1", "::1:9", "[]:9", "a:1;b:2", "tcp://a:1"};
    dqlite_client *client;
    for (size_t index = 0; index < sizeof invalid / sizeof *invalid; index++) {
        int status = dqlite_client_open(invalid[index], "test", &client);
        FAILS(status, MISUSE, NOT_COMMITTED, invalid[index]);
        FAILS(dqlite_client_connect(client), MISUSE, NOT_COMMITTED, "not open");
        dqlite_client_close(client);
    }
    char list[65 * 4 + 1] = "";
    for (int count = 0; count < 65; count++) strcat(list, "a:1,");
    const char *cases[][3] = {{NULL, "a", "empty"}, {" ,", "a", "empty"}, {list, "a", "64"}, {"a:1", "", "no name"}};
    for (size_t index = 0; index < sizeof cases / sizeof *cases; index++) {
        int status = dqlite_client_open(cases[index][0], cases[index][1], &client);
        FAILS(status, MISUSE, NOT_COMMITTED, cases[index][2]);
        dqlite_client_close(client);
    }
    client = open_patiently("[::1]:9001, a.example:1\n./socket", "test");
    FAILS(dqlite_client_set_option(client, 99, 1), MISUSE, NOT_COMMITTED, "unknown option 99");
    FAILS(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 0), MISUSE, NOT_COMMITTED, "invalid value 0");
    dqlite_client_close(client);
}

static void garbage_is_an_error(void) {
    const struct {
        const char *bytes;
        size_t size;
        const char *message;
    } cases[] = {
        {BYTES("\xff\xff\xff\xff\xff"), "more than 4 bytes"},
        {BYTES("\xff\xff\xff\x7f"), "exceeds 64 MiB"},
        {BYTES("\x03\xff\xff\xff"), "cannot decode"},
        {BYTES("\x00"), "no request"},
        {BYTES("\x05\x08\x70\xda\x01\x00"), "no request"},
        {BYTES("\x07\xa2\x01\x04\x12\x02no"), "ended the connection: no"},
        {BYTES("\x02\x08\x7e"), "does not match"},
        {BYTES("\x05\x08\x7e\xd2\x01\x00"), "does not match"},
        {BYTES("\x0a\x08\x7e\x52\x06\x08\xff\xff\xff\xff\x0f"), "exceeds 64 MiB"},
        // Rows: a value without columns, half a row, and a value with the field number 13.
        {BYTES("\x07\x08\x7e\xda\x01\x02\x12\x00"), "inside a row"},
        {BYTES("\x0b\x08\x7e\xda\x01\x06\x0a\x00\x0a\x00\x12\x00"), "inside a row"},
        {BYTES("\x0b\x08\x7e\xda\x01\x06\x0a\x00\x12\x02\x68\x01"), "unknown type"},
    };
    for (size_t index = 0; index < sizeof cases / sizeof *cases; index++) {
        struct mock mock = {.kind = QUERY, .times = 1, .bytes = cases[index].bytes, .size = cases[index].size};
        dqlite_client *client = start(&mock);
        int rows;
        FAILS(step_to_end(client, WRITE, &rows), PROTOCOL_ERROR, OUTCOME_UNKNOWN, cases[index].message);
        CHECK(rows == 0 && mock.requests == 1);
        OK(dqlite_client_exec(client, WRITE));
        stop(&mock, client);
    }
}

// A response of 4 MB with two million values would take 200 MB.
static void decoding_has_a_memory_limit(void) {
    static char bytes[14 + (1 << 22)] = "\x8a\x80\x80\x02\x08\x7e\xda\x01\x82\x80\x80\x02\x0a\x00";
    for (size_t index = 14; index < sizeof bytes; index += 2) bytes[index] = 0x12;
    struct mock mock = {.kind = QUERY, .bytes = bytes, .size = sizeof bytes};
    dqlite_client *client = start(&mock);
    int rows;
    FAILS(step_to_end(client, WRITE, &rows), PROTOCOL_ERROR, OUTCOME_UNKNOWN, "cannot decode");
    stop(&mock, client);
}

static void stopping_at_any_byte_is_an_error(void) {
    // Two parts with one row each.
    static const char result[] = "\x0e\x08\x7e\xda\x01\x09\x0a\x01n\x12\x02\x08\x02\x18\x01"
                                 "\x09\x08\x7e\xda\x01\x04\x12\x02\x08\x04";
    for (size_t size = 0; size < sizeof result; size++) {
        struct mock mock = {.kind = QUERY, .times = 1, .bytes = result, .size = size, .afterward = CLOSE};
        dqlite_client *client = start(&mock);
        int rows;
        // The client repeats the query only if the program has not seen a row.
        int status = step_to_end(client, "SELECT n FROM t", &rows);
        if (size < 15) {
            CHECK_CLIENT(status == DQLITE_CLIENT_DONE && mock.requests == 2);
        } else if (size < sizeof result - 1) {
            FAILS(status, CONNECTION_LOST, NOT_COMMITTED, "connection");
            CHECK(rows == 1 && mock.requests == 1);
        } else {
            CHECK_CLIENT(status == DQLITE_CLIENT_DONE && rows == 2);
        }
        stop(&mock, client);
    }
    // A node sends the rows of a write only after the commit.
    struct mock mock = {.kind = QUERY, .times = 1, .bytes = result, .size = 15, .afterward = CLOSE};
    dqlite_client *client = start(&mock);
    int rows;
    FAILS(step_to_end(client, WRITE, &rows), CONNECTION_LOST, COMMITTED, "connection");
    CHECK(rows == 1 && mock.requests == 1);
    stop(&mock, client);
}

static void stalling_is_an_error(void) {
    struct mock mocks[] = {
        {.kind = QUERY, .afterward = STALL},
        {.kind = QUERY, BYTES("\x7f\x08"), .afterward = STALL},
        // Endless responses that bring no row: empty parts, Blocked, and responses to an earlier request.
        {.kind = QUERY, BYTES("\x07\x08\x7e\xda\x01\x02\x18\x01"), .afterward = REPEAT},
        {.kind = QUERY, BYTES("\x04\x08\x7e\x52\x00"), .afterward = REPEAT},
        {.kind = QUERY, BYTES("\x02\x08\x01"), .afterward = REPEAT},
    };
    for (struct mock *mock = mocks; mock < mocks + sizeof mocks / sizeof *mocks; mock++) {
        dqlite_client *client = start(mock);
        dqlite_client_stmt *stmt = prepare(client, WRITE);
        OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 50));
        OK(dqlite_client_set_option(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS, 20));
        FAILS(dqlite_client_step(stmt), TIMEOUT, OUTCOME_UNKNOWN, "in time");
        dqlite_client_finalize(stmt);
        stop(mock, client);
    }
    struct mock mock = {.kind = EXEC, .afterward = STALL};
    dqlite_client *client = start(&mock);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_LIVENESS_TIMEOUT_MS, 20));
    FAILS(dqlite_client_exec(client, WRITE), CONNECTION_LOST, OUTCOME_UNKNOWN, "liveness");
    stop(&mock, client);
}

static void *interrupt_after_ping(void *argument) {
    void **pair = argument;
    while (((struct mock *)pair[0])->pings < 2) pause_briefly();
    dqlite_client_interrupt(pair[1]);
    return NULL;
}

static void search_ends_in_time(void) {
    struct mock mocks[] = {
        {.kind = OPEN, .afterward = STALL},           {.kind = OPEN, .afterward = CLOSE},
        {.kind = OPEN, BYTES("\x03\xff\xff\xff")},    {.kind = OPEN, BYTES("\x02\x08\x01"), .afterward = REPEAT},
        {.kind = OPEN, .failure = failure(10250, 1)},
    };
    for (struct mock *mock = mocks; mock < mocks + sizeof mocks / sizeof *mocks; mock++) {
        dqlite_client *client = start(mock);
        OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 50));
        FAILS(dqlite_client_exec(client, WRITE), NO_LEADER, NOT_COMMITTED, "no leader");
        CHECK(dqlite_client_error_is_temporary(client));
        stop(mock, client);
    }
    // The search keeps asking a follower until the program interrupts it.
    struct mock follower = {.kind = OPEN, .failure = failure(10250, 1)};
    dqlite_client *client = start(&follower);
    pthread_t thread;
    void *pair[] = {&follower, client};
    CHECK(pthread_create(&thread, NULL, interrupt_after_ping, pair) == 0);
    FAILS(dqlite_client_connect(client), INTERRUPTED, NOT_COMMITTED, "interrupted");
    pthread_join(thread, NULL);
    stop(&follower, client);
}

static void silent_node_does_not_delay_the_search(void) {
    struct mock silent = {.kind = OPEN, .afterward = STALL}, leader = {0};
    mock_start(&silent);
    mock_start(&leader);
    char addresses[300];
    snprintf(addresses, sizeof addresses, "%s,%s", silent.address, leader.address);
    dqlite_client *client = open_patiently(addresses, "test");
    OK(dqlite_client_connect(client));
    CHECK(strcmp(dqlite_client_leader_address(client), leader.address) == 0);
    stop(&leader, client);
    mock_stop(&silent);
}

static void only_safe_requests_are_repeated(void) {
    const struct {
        const char *sql;
        bool is_repeated;
    } statements[] = {
        {" select ';' /* ; */; -- DELETE", true},
        {"/**/VALUES (1);;", true},
        {"WITH c AS (SELECT 'delete', updated) SELECT * FROM c", true},
        {WRITE, false},
        {"SELECT 1; DELETE FROM t", false},
        {"SELECT [']; DELETE FROM t --']", false},
        {"SELECT $a('); DELETE FROM t --'", false},
        {"WITH c AS (SELECT 1) delete FROM t", false},
        {"SELECTED", false},
        {"PRAGMA user_version = 1", false},
    };
    for (size_t index = 0; index < sizeof statements / sizeof *statements; index++) {
        struct mock mock = {.kind = EXEC, .times = 1, .afterward = CLOSE};
        dqlite_client *client = start(&mock);
        dqlite_client_stmt *stmt = prepare(client, statements[index].sql);
        int status = dqlite_client_execute(stmt);
        dqlite_client_finalize(stmt);
        if (statements[index].is_repeated) OK(status);
        if (!statements[index].is_repeated) FAILS(status, CONNECTION_LOST, OUTCOME_UNKNOWN, "connection");
        CHECK(mock.requests == 1 + statements[index].is_repeated);
        stop(&mock, client);
    }
    // The code and outcome of a Failure, and those of the call.
    const int failures[][4] = {
        {10250, 1, DQLITE_CLIENT_OK},
        {10506, 1, DQLITE_CLIENT_OK},
        {4, 1, DQLITE_CLIENT_OK},
        {10506, 0, DQLITE_CLIENT_LEADER_CHANGED, DQLITE_CLIENT_OUTCOME_UNKNOWN},
        {10506, 2, DQLITE_CLIENT_LEADER_CHANGED, DQLITE_CLIENT_COMMITTED},
        {10506, 3, DQLITE_CLIENT_LEADER_CHANGED, DQLITE_CLIENT_OUTCOME_UNKNOWN},
        {10506, 9, DQLITE_CLIENT_LEADER_CHANGED, DQLITE_CLIENT_OUTCOME_UNKNOWN},
        {5, 1, DQLITE_CLIENT_OK},
        {5, 2, DQLITE_CLIENT_ERROR, DQLITE_CLIENT_COMMITTED},
        {19, 1, DQLITE_CLIENT_ERROR, DQLITE_CLIENT_NOT_COMMITTED},
    };
    for (size_t index = 0; index < sizeof failures / sizeof *failures; index++) {
        const int *row = failures[index];
        struct mock mock = {.kind = EXEC, .times = 1, .failure = failure((uint64_t)row[0], (unsigned)row[1])};
        dqlite_client *client = start(&mock);
        CHECK_CLIENT(dqlite_client_exec(client, WRITE) == row[2]);
        CHECK(
            row[2] == DQLITE_CLIENT_OK ? mock.requests == 2
                                       : mock.requests == 1 && has_error(client, row[2], row[3], ""));
        stop(&mock, client);
    }
}

static void overload_is_not_repeated(void) {
    struct mock mock = {.kind = EXEC, .times = 1, .failure = failure(5, 1)};
    mock.failure.is_overload = true;
    dqlite_client *client = start(&mock);
    FAILS(dqlite_client_exec(client, WRITE), ERROR, NOT_COMMITTED, "");
    CHECK(dqlite_client_error_is_overload(client) && !dqlite_client_error_is_temporary(client));
    CHECK(mock.timeout > 60000 && mock.timeout <= 120000);
    stop(&mock, client);

    // A limit in the request would end a result that the program reads slowly.
    struct mock reader = {.kind = QUERY, BYTES("\x05\x08\x7e\xda\x01\x00")};
    client = start(&reader);
    int rows;
    CHECK(step_to_end(client, WRITE, &rows) == DQLITE_CLIENT_DONE && reader.timeout == 0);
    CHECK(step_to_end(client, "BEGIN IMMEDIATE", &rows) == DQLITE_CLIENT_DONE && reader.timeout > 60000);
    stop(&reader, client);
}

static void client_follows_the_leader_address(void) {
    struct mock leader = {.kind = EXEC, .sql = WRITE, .times = 1, BYTES("\x05\x08\x7e\xd2\x01\x00")};
    mock_start(&leader);
    struct mock deposed = {.kind = EXEC, .failure = failure(10250, 1), .afterward = CLOSE, .path = "./deposed"};
    deposed.failure.leader_address = leader.address;
    dqlite_client *client = start(&deposed);
    OK(dqlite_client_connect(client));
    // Prevent new connections to the old leader.
    unlink(deposed.path);
    OK(dqlite_client_exec(client, WRITE));
    CHECK(deposed.requests == 1 && leader.requests == 1);
    stop(&leader, client);
    mock_stop(&deposed);
}

// Unlike TCP, a Unix domain socket has told the client about the end by the time that close() returns.
static void write_after_idle_failure_is_sent_once(void) {
    struct mock mock = {
        .kind = EXEC, .times = 1, BYTES("\x05\x08\x7e\xd2\x01\x00"), .afterward = CLOSE, .path = "./idle"};
    dqlite_client *client = start(&mock);
    OK(dqlite_client_exec(client, WRITE));
    while (mock.closed == 0) pause_briefly();
    OK(dqlite_client_exec(client, WRITE));
    CHECK(mock.requests == 2);
    stop(&mock, client);
}

static void lost_transaction_rejects_its_statements(void) {
    struct mock mock = {.kind = EXEC, .sql = WRITE, .times = 1, .afterward = CLOSE};
    dqlite_client *client = start(&mock);
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    FAILS(dqlite_client_exec(client, WRITE), CONNECTION_LOST, NOT_COMMITTED, "connection");
    FAILS(dqlite_client_exec(client, WRITE), TRANSACTION_ENDED, NOT_COMMITTED, "run it again");
    FAILS(dqlite_client_commit(client), TRANSACTION_ENDED, NOT_COMMITTED, "run it again");
    CHECK(dqlite_client_error_is_temporary(client) && mock.requests == 1);
    OK(dqlite_client_exec(client, WRITE));
    stop(&mock, client);

    struct mock at_commit = {.kind = EXEC, .sql = "COMMIT", .afterward = CLOSE};
    client = start(&at_commit);
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    FAILS(dqlite_client_commit(client), CONNECTION_LOST, OUTCOME_UNKNOWN, "connection");
    CHECK(!dqlite_client_error_is_temporary(client) && at_commit.requests == 1);
    stop(&at_commit, client);

    struct mock at_begin = {.kind = EXEC, .sql = "BEGIN", .times = 2, .afterward = CLOSE};
    client = start(&at_begin);
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    CHECK(at_begin.requests == 3);
    stop(&at_begin, client);
}

static void call_uses_the_session_that_was_renewed(void) {
    struct mock mock = {.kind = DQLITE__REQUEST__BODY_RESUME_SESSION, .times = 1, .failure = failure(5, 1)};
    dqlite_client *client = start(&mock);
    OK(dqlite_client_exec(client, WRITE));
    dqlc_disconnect(client);
    OK(dqlite_client_exec(client, WRITE));
    CHECK(mock.requests == 2 && mock.exec_session == client->session && mock.session != client->session);
    stop(&mock, client);
}

static void early_responses_end_before_the_commit(void) {
    struct mock mock = {0};
    dqlite_client *client = start(&mock);
    OK(dqlite_client_begin(client, DQLITE_CLIENT_EARLY_RESPONSES));
    OK(dqlite_client_exec(client, WRITE));
    CHECK(mock.early == 2);
    OK(dqlite_client_commit(client));
    OK(dqlite_client_exec(client, WRITE));
    CHECK(mock.early == 2);
    stop(&mock, client);
}

static void old_node_is_named(void) {
    // A DatabaseResponse with the features 1 to 10, as in 0.10.0.
    struct mock old = {.kind = OPEN, BYTES("\x11\x08\x7e\xc2\x01\x0c\x3a\x0a\1\2\3\4\5\6\7\10\11\12")};
    dqlite_client *client = start(&old);
    FAILS(dqlite_client_exec(client, WRITE), ERROR, NOT_COMMITTED, "too old for this client; upgrade the node");
    CHECK(strstr(dqlite_client_error_message(client), old.address) && !dqlite_client_error_is_temporary(client));
    CHECK(old.requests == 1 && !dqlite_client_leader_address(client));
    stop(&old, client);

    struct mock mock = {.kind = EXEC, .failure = failure(1005, 1)};
    mock.failure.unknown_request = true;
    client = start(&mock);
    FAILS(dqlite_client_exec(client, WRITE), ERROR, NOT_COMMITTED, "older than this client");
    stop(&mock, client);
}

static void long_message_is_cut_between_characters(void) {
    static char message[2002] = "x";
    for (int count = 0; count < 1000; count++) strcat(message, "é");
    struct mock mock = {.kind = EXEC, .failure = failure(1, 1)};
    mock.failure.message = message;
    dqlite_client *client = start(&mock);
    FAILS(dqlite_client_exec(client, WRITE), ERROR, NOT_COMMITTED, "é...");
    stop(&mock, client);
}

// A transport that behaves like a TLS library: it changes the bytes, holds some back, and calls write().
struct scrambler {
    int socket, opened, closed, calls;
    uint8_t bytes[4096];
    ssize_t start, end;
};

static void *scrambler_open(void *context, int socket, const char *address) {
    struct scrambler *scrambler = context;
    CHECK(strncmp(address, "127.0.0.1:", 10) == 0);
    scrambler->socket = socket;
    scrambler->opened++;
    return scrambler;
}

static int64_t scrambler_read(void *stream, void *bytes, size_t size) {
    struct scrambler *scrambler = stream;
    if (++scrambler->calls % 3 == 0) return DQLITE_CLIENT_WANT_WRITE;
    if (scrambler->start == scrambler->end) {
        ssize_t count = read(scrambler->socket, scrambler->bytes, sizeof scrambler->bytes);
        if (count <= 0) return count < 0 && errno == EAGAIN ? DQLITE_CLIENT_WANT_READ : DQLITE_CLIENT_IO_FAILED;
        scrambler->start = 0;
        scrambler->end = count;
    }
    CHECK(size > 0);
    *(uint8_t *)bytes = scrambler->bytes[scrambler->start++] ^ 0x5a;
    return 1;
}

static int64_t scrambler_write(void *stream, const void *bytes, size_t size) {
    struct scrambler *scrambler = stream;
    if (++scrambler->calls % 3 == 0) return DQLITE_CLIENT_WANT_WRITE;
    CHECK(size > 0);
    if (write(scrambler->socket, &(uint8_t){*(const uint8_t *)bytes ^ 0x5a}, 1) == 1) return 1;
    return errno == EAGAIN ? DQLITE_CLIENT_WANT_WRITE : DQLITE_CLIENT_IO_FAILED;
}

static void scrambler_close(void *stream) {
    struct scrambler *scrambler = stream;
    scrambler->closed++;
    shutdown(scrambler->socket, SHUT_WR);
    CHECK(write(scrambler->socket, "", 1) < 0 && errno == EPIPE);
}

static void transport_carries_all_bytes(void) {
    struct mock mock = {.kind = EXEC, .key = 0x5a, BYTES("\x07\x08\x7e\xd2\x01\x02\x10\x03")};
    struct scrambler scrambler = {0};
    dqlite_client *client = start(&mock);
    OK(dqlite_client_set_transport(
        client, &scrambler, scrambler_open, scrambler_read, scrambler_write, scrambler_close));
    OK(dqlite_client_exec(client, WRITE));
    CHECK(dqlite_client_changes(client) == 3);
    stop(&mock, client);
    CHECK(scrambler.opened == 1 && scrambler.closed == 1);
}

static void closed_socket_raises_no_signal(void) {
    static char sql[8 << 20];
    memset(sql, 'x', sizeof sql - 1);
    struct mock mock = {.path = "./closing"};
    dqlite_client *client = start(&mock);
    FAILS(dqlite_client_exec(client, sql), CONNECTION_LOST, OUTCOME_UNKNOWN, "connection");
    stop(&mock, client);
}

void test_mocks(void) {
    // The parent process may have ignored this signal.
    signal(SIGPIPE, SIG_DFL);
    RUN(invalid_settings_are_errors);
    RUN(garbage_is_an_error);
    RUN(decoding_has_a_memory_limit);
    RUN(stopping_at_any_byte_is_an_error);
    RUN(stalling_is_an_error);
    RUN(search_ends_in_time);
    RUN(silent_node_does_not_delay_the_search);
    RUN(only_safe_requests_are_repeated);
    RUN(overload_is_not_repeated);
    RUN(client_follows_the_leader_address);
    RUN(write_after_idle_failure_is_sent_once);
    RUN(lost_transaction_rejects_its_statements);
    RUN(call_uses_the_session_that_was_renewed);
    RUN(early_responses_end_before_the_commit);
    RUN(old_node_is_named);
    RUN(long_message_is_cut_between_characters);
    RUN(transport_carries_all_bytes);
    RUN(closed_socket_raises_no_signal);
}
