// Sessions step all their SQL, as bindings do, and continue after every error. The table must match what they were
// told.
#include "support.h"

#include <pthread.h>
#include <stdatomic.h>

enum { WRITERS = 4, MAXIMUM_WRITES = 1 << 20, LONG_TIMEOUT = 700 };
enum { BEGIN, SAVEPOINT, COMMIT, RELEASE, INSERT, RETURNING, ROLLBACK, STATEMENTS };
enum { ABSENT = DQLITE_CLIENT_NOT_COMMITTED, STORED = DQLITE_CLIENT_COMMITTED, EITHER = DQLITE_CLIENT_OUTCOME_UNKNOWN };

static const char *const texts[STATEMENTS] = {
    "BEGIN IMMEDIATE",
    "SAVEPOINT s",
    "COMMIT",
    "RELEASE s",
    "INSERT INTO entry VALUES (?)",
    "INSERT INTO entry VALUES (?) RETURNING id",
    "ROLLBACK"};

static struct writer {
    dqlite_client *client;
    dqlite_client_stmt *statements[STATEMENTS];
    pthread_t thread;
    unsigned seed;
    int status;
    // The numbers of stored writes, and of calls that have found no leader although they had much time.
    atomic_int successes, failures;
} writers[WRITERS];

static atomic_bool is_done, wants_stall;
static char stalled_leader[64];
static atomic_int last_id;
static char ledger[MAXIMUM_WRITES];

// Runs a statement, often with too little time. Returns its outcome, which is STORED after a success.
static int run(struct writer *writer, int statement) {
    dqlite_client *client = writer->client;
    int timeout = rand_r(&writer->seed) % 3 ? LONG_TIMEOUT : 1 + rand_r(&writer->seed) % 8;
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, timeout));
    while ((writer->status = dqlite_client_step(writer->statements[statement])) == DQLITE_CLIENT_ROW) continue;
    if (writer->status == DQLITE_CLIENT_DONE) return STORED;
    // No statement is wrong if the transaction is in the state that the earlier results have implied.
    CHECK_CLIENT(dqlite_client_error_sqlite_code(client) != 1);
    if (timeout == LONG_TIMEOUT && writer->status == DQLITE_CLIENT_NO_LEADER) writer->failures++;
    return dqlite_client_error_outcome(client);
}

// Returns the ID of the row.
static int insert(struct writer *writer) {
    int id = ++last_id, statement = INSERT + rand_r(&writer->seed) % 2;
    CHECK(id < MAXIMUM_WRITES && dqlite_client_bind_int64(writer->statements[statement], 1, id) == DQLITE_CLIENT_OK);
    ledger[id] = (char)run(writer, statement);
    return id;
}

static void transact(struct writer *writer) {
    int form = rand_r(&writer->seed) % 2;
    run(writer, BEGIN + form);
    if (writer->status != DQLITE_CLIENT_DONE) return;
    int ids[] = {insert(writer), insert(writer)};
    if (writer == writers && wants_stall && writer->status == DQLITE_CLIENT_DONE) {
        snprintf(stalled_leader, sizeof stalled_leader, "%s", dqlite_client_leader_address(writer->client));
        command("freeze-others", stalled_leader);
        wants_stall = false;
    }
    // As in a usual handler, each error replaces the previous one.
    int outcome = run(writer, COMMIT + form);
    if (outcome != STORED) outcome = run(writer, COMMIT + form);
    if (outcome != STORED) {
        outcome = run(writer, ROLLBACK);
        if (writer->status == DQLITE_CLIENT_DONE) outcome = ABSENT;
    }
    if (writer->status != DQLITE_CLIENT_DONE) dqlite_client_rollback(writer->client);
    for (int index = 0; index < 2; index++) {
        if (outcome != STORED && ledger[ids[index]] != ABSENT) ledger[ids[index]] = (char)outcome;
    }
}

static void *write_until_done(void *argument) {
    struct writer *writer = argument;
    dqlite_client *client = writer->client;
    while (!is_done) {
        if (rand_r(&writer->seed) % 3) {
            transact(writer);
        } else if (ledger[insert(writer)] == STORED) {
            writer->successes++;
        }
        if (writer->status == DQLITE_CLIENT_SESSION_LOST) OK(dqlite_client_reset_session(client));
    }
    return NULL;
}

static void start(struct writer *writer, const char *addresses) {
    dqlite_client *client = writer->client = open_patiently(addresses, "ledger");
    for (int index = 0; index < STATEMENTS; index++) writer->statements[index] = prepare(client, texts[index]);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS, 500));
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, 1));
    writer->seed = (unsigned)(writer - writers);
    CHECK(pthread_create(&writer->thread, NULL, write_until_done, writer) == 0);
}

static void interrupt_until_all_have_written(void) {
    unsigned pauses = 0;
    for (struct writer *writer = writers; writer < writers + WRITERS; writer++) {
        for (int goal = writer->successes + 2; writer->successes < goal; pause_briefly()) {
            if (++pauses % 9 == 0) dqlite_client_interrupt(writers[pauses % WRITERS].client);
        }
    }
}

static void disturb(dqlite_client *client, const char *fault, const char *repair) {
    interrupt_until_all_have_written();
    CHECK(integer(client, "SELECT count(*) FROM entry") > 0);
    const char *leader = dqlite_client_leader_address(client);
    command(fault, leader);
    if (repair) command(repair, leader);
}

// Freezes the followers just before a COMMIT, until the leader has stepped down.
static void stall_followers(void) {
    interrupt_until_all_have_written();
    for (wants_stall = true; wants_stall;) pause_briefly();
    for (int before = writers->failures; writers->failures == before;) pause_briefly();
    command("resume-others", stalled_leader);
}

static void compare(dqlite_client *client) {
    static char counts[MAXIMUM_WRITES];
    dqlite_client_stmt *select = prepare(client, "SELECT group_concat(id, ' ') FROM entry");
    ROW(select);
    for (char *rest = (char *)dqlite_client_column_text(select, 0); *rest;) counts[strtol(rest, &rest, 10)]++;
    dqlite_client_finalize(select);
    int totals[4] = {0}, wrong = 0;
    for (int id = 1; id <= last_id; id++) {
        totals[(int)ledger[id]]++;
        if (counts[id] >= (ledger[id] == STORED) && counts[id] <= (ledger[id] != ABSENT)) continue;
        fprintf(stderr, "    write %d has the outcome %d, but %d rows\n", id, ledger[id], counts[id]);
        wrong++;
    }
    fprintf(stderr, "    %d stored, %d not committed, %d unknown\n", totals[STORED], totals[ABSENT], totals[EITHER]);
    CHECK(wrong == 0 && totals[ABSENT] > 0);
}

static void sessions_match_their_ledger(dqlite_client *client, const char *addresses) {
    for (int index = 0; index < WRITERS; index++) start(&writers[index], addresses);
    const char *rounds = getenv("LEDGER_ROUNDS");
    for (int round = rounds ? atoi(rounds) : 1; round > 0; round--) {
        stall_followers();
        disturb(client, "transfer", NULL);
        disturb(client, "stop", "start");
    }
    interrupt_until_all_have_written();
    is_done = true;
    for (struct writer *writer = writers; writer < writers + WRITERS; writer++) {
        pthread_join(writer->thread, NULL);
        for (int index = 0; index < STATEMENTS; index++) dqlite_client_finalize(writer->statements[index]);
        dqlite_client_close(writer->client);
    }
    compare(client);
}

void test_ledger(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "ledger");
    OK(dqlite_client_exec(client, "CREATE TABLE entry (id)"));
    RUN(sessions_match_their_ledger, client, addresses);
    dqlite_client_close(client);
}
