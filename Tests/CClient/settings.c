// Settings and TEMP objects in a client without options. scripts.c compares the results with SQLite.
#include "lossy.h"

#define DUMP "PRAGMA foreign_keys=OFF; BEGIN; INSERT INTO child VALUES (7); DELETE FROM child; COMMIT;"

static void check_keys(dqlite_client *client) {
    FAILS(dqlite_client_exec(client, "INSERT INTO child VALUES (7)"), ERROR, NOT_COMMITTED, "FOREIGN KEY");
}

static void foreign_keys_end_with_their_script(dqlite_client *client) {
    const char *scripts[] = {
        DUMP,
        "PRAGMA main.\"foreign_keys\"(0); INSERT INTO child VALUES (7); DELETE FROM child; PRAGMA foreign_key_check",
        DUMP "PRAGMA user_version = 2; PRAGMA foreign_keys = ON",
        "PRAGMA foreign_keys = OFF; BEGIN; mistake",
    };
    for (int has_state = 0; has_state < 2; has_state++) {
        if (has_state) OK(dqlite_client_exec(client, "CREATE TEMP TABLE mark AS SELECT 5"));
        for (size_t index = 0; index < sizeof scripts / sizeof *scripts; index++) {
            CHECK_CLIENT((dqlite_client_exec(client, scripts[index]) == DQLITE_CLIENT_OK) == (index < 3));
            check_keys(client);
        }
        dqlite_client_finalize(prepare(client, "PRAGMA foreign_keys = OFF"));
        OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
        check_keys(client);
        dqlite_client_rollback(client);
        FAILS(dqlite_client_exec(client, "PRAGMA foreign_keys = OFF"), MISUSE, NOT_COMMITTED, "would end");
        OK(dqlite_client_exec(client, "PRAGMA foreign_keys = ON"));
        // The scripts have left nothing that a new session would lack.
        if (!has_state) cut_connection();
        CHECK(integer(client, has_state ? "SELECT * FROM mark" : "SELECT 5") == 5);
    }
    OK(dqlite_client_reset_session(client));
}

static void foreign_keys_end_with_their_transaction(dqlite_client *client) {
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_exec(client, "PRAGMA foreign_keys = OFF"));
    OK(dqlite_client_exec(client, "INSERT INTO child VALUES (7)"));
    OK(dqlite_client_commit(client));
    check_keys(client);
    cut_connection();
    CHECK(integer(client, "DELETE FROM child RETURNING x") == 7);
}

static int read_mark(dqlite_client *client, void *context) {
    (void)context;
    CHECK(integer(client, "SELECT count(*) FROM t") == 1);
    return DQLITE_CLIENT_OK;
}

static void nothing_runs_without_the_state(dqlite_client *client) {
    const char *scripts[] = {
        "CREATE TEMP TABLE t (x); INSERT INTO t VALUES (1)", DUMP "CREATE TEMPORARY TABLE t AS SELECT 1",
        DUMP "CREATE TABLE [temp].t AS SELECT 1"};
    for (size_t index = 0; index < sizeof scripts / sizeof *scripts; index++) {
        OK(dqlite_client_exec(client, scripts[index]));
        OK(dqlite_client_read(client, read_mark, NULL));
        FAILS(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY), MISUSE, NOT_COMMITTED, "reset_session");
        FAILS(dqlite_client_read_locally(client, 0), MISUSE, NOT_COMMITTED, "reset_session");
        cut_connection();
        FAILS(dqlite_client_exec(client, "DELETE FROM t"), SESSION_LOST, NOT_COMMITTED, "reset_session");
        OK(dqlite_client_reset_session(client));
        OK(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY));
        CHECK(integer(client, "SELECT count(*) FROM t") == 0);
        OK(dqlite_client_commit(client));
    }
}

static void usual_pragmas_allow_a_renewal(dqlite_client *client) {
    const char *scripts[] = {
        "PRAGMA journal_mode = WAL; PRAGMA cache_size = 100; CREATE TABLE IF NOT EXISTS t (x)",
        "PRAGMA temp_store = MEMORY;" DUMP "PRAGMA table_info(t); PRAGMA wal_checkpoint",
        DUMP "PRAGMA writable_schema = ON; PRAGMA writable_schema = OFF", ("PRAGMA busy_timeout = 1234;" DUMP)};
    for (size_t index = 0; index < sizeof scripts / sizeof *scripts; index++) {
        OK(dqlite_client_exec(client, scripts[index]));
        OK(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY));
        OK(dqlite_client_commit(client));
        check_keys(client);
        cut_connection();
        check_keys(client);
    }
    CHECK(integer(client, "PRAGMA busy_timeout") == 1234 && integer(client, "PRAGMA cache_size") == 100);
    OK(dqlite_client_reset_session(client));
}

static void settings_count_while_they_differ(dqlite_client *client) {
    // Each has a value, and its default.
    const char *settings[][3] = {
        {"recursive_triggers", "1", "0"},
        {"ignore_check_constraints", "1", "0"},
        {"query_only", "1", "0"},
        {"legacy_alter_table", "1", "0"},
        {"reverse_unordered_selects", "1", "0"},
        {"cell_size_check", "1", "0"},
        {"secure_delete", "1", "FAST"},
        {"trusted_schema", "0", "1"}};
    for (size_t index = 0; index < sizeof settings / sizeof *settings; index++) {
        char sql[100];
        snprintf(sql, sizeof sql, "PRAGMA %s = %s", settings[index][0], settings[index][1]);
        OK(dqlite_client_exec(client, sql));
        snprintf(sql, sizeof sql, "PRAGMA %s", settings[index][0]);
        for (int count = 0; count < 2; count++) {
            cut_connection();
            CHECK(integer(client, sql) == atoi(settings[index][1]));
        }
        FAILS(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY), MISUSE, NOT_COMMITTED, "undo them");
        FAILS(dqlite_client_read_locally(client, 0), MISUSE, NOT_COMMITTED, "undo them");
        snprintf(sql, sizeof sql, "PRAGMA %s = %s", settings[index][0], settings[index][2]);
        OK(dqlite_client_exec(client, sql));
        OK(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY));
        OK(dqlite_client_commit(client));
    }
}

static void unknown_state_prevents_a_renewal(dqlite_client *client) {
    // The last two create a TEMP table, as a function could.
    const char *scripts[] = {DUMP "PRAGMA temp.user_version = 1", DUMP "ANALYZE temp", DUMP "ANALYZE temp; mistake"};
    for (size_t index = 0; index < sizeof scripts / sizeof *scripts; index++) {
        CHECK_CLIENT((dqlite_client_exec(client, scripts[index]) == DQLITE_CLIENT_OK) == (index < 2));
        check_keys(client);
        cut_connection();
        FAILS(dqlite_client_exec(client, "DELETE FROM t"), SESSION_LOST, NOT_COMMITTED, "reset_session");
        OK(dqlite_client_reset_session(client));
    }
    // The node says that this one changes nothing.
    OK(dqlite_client_exec(client, DUMP "PRAGMA setting_of_a_later_release = ON"));
    cut_connection();
    check_keys(client);
}

static void data_version_shows_the_commits_around_a_loss(dqlite_client *client, const char *addresses) {
    dqlite_client *other = open_patiently(addresses, "settings");
    for (int round = 0; round < 4; round++) {
        int64_t version = integer(client, "PRAGMA data_version");
        OK(dqlite_client_begin(client, DQLITE_CLIENT_READ_ONLY));
        OK(dqlite_client_commit(client));
        CHECK(integer(client, "PRAGMA main.data_version") == version);
        if (round > 0) cut_connection();
        CHECK(dqlite_client_exec(other, "INSERT INTO t VALUES (1); DELETE FROM t") == DQLITE_CLIENT_OK);
        CHECK(integer(client, "PRAGMA data_version") > version);
    }
    dqlite_client_close(other);
    OK(dqlite_client_reset_session(client));
}

static int use_scratch_table(dqlite_client *client, void *runs) {
    int status = dqlite_client_exec(client, "CREATE TEMP TABLE scratch AS SELECT 4");
    if (++*(int *)runs == 1) cut_connection();
    return status ? status : dqlite_client_exec(client, "INSERT INTO t SELECT * FROM scratch; DROP TABLE scratch");
}

static int give_up_scratch_table(dqlite_client *client, void *context) {
    (void)context;
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE scratch AS SELECT 4"));
    return -1;
}

static void temporary_objects_count_while_they_exist(dqlite_client *client) {
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE scratch AS SELECT 4; DROP TABLE scratch; " DUMP));
    cut_connection();
    check_keys(client);
    int runs = 0;
    OK(dqlite_client_write_repeatable(client, use_scratch_table, &runs));
    CHECK(runs == 2);
    CHECK(dqlite_client_write(client, give_up_scratch_table, NULL) == -1);
    cut_connection();
    CHECK(integer(client, "DELETE FROM t RETURNING x") == 4);

    const char *scripts[] = {"CREATE TEMP VIEW t AS SELECT 1", "PRAGMA temp.user_version = 1"};
    for (int index = 0; index < 6; index++) {
        if (index >= 2) OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
        OK(dqlite_client_exec(client, scripts[index % 2]));
        OK(dqlite_client_exec(client, "CREATE TEMP TABLE scratch (x); DROP TABLE scratch"));
        if (index >= 2) OK(index < 4 ? dqlite_client_commit(client) : dqlite_client_exec(client, "COMMIT"));
        OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
        dqlite_client_rollback(client);
        cut_connection();
        FAILS(dqlite_client_exec(client, "DELETE FROM t"), SESSION_LOST, NOT_COMMITTED, "reset_session");
        OK(dqlite_client_reset_session(client));
    }
}

static void unknown_outcome_keeps_the_client_usable(dqlite_client *client) {
    // This receives all earlier responses.
    OK(dqlite_client_exec(client, "SELECT 1"));
    impatient = client;
    loss = RESPONSE;
    FAILS(dqlite_client_exec(client, "INSERT INTO t VALUES (1) --~"), CONNECTION_LOST, OUTCOME_UNKNOWN, "");
    impatient = NULL;
    CHECK(integer(client, "DELETE FROM t RETURNING x") == 1);
}

static void lost_script_runs_once(dqlite_client *client) {
    for (enum loss kind = REQUEST; kind <= RESPONSE; kind++) {
        loss = kind;
        OK(dqlite_client_exec(client, "PRAGMA foreign_keys = OFF; BEGIN; INSERT INTO child VALUES (7); COMMIT --~"));
        check_keys(client);
        CHECK(integer(client, "DELETE FROM child RETURNING x") == 7);
    }
}

// Runs a script that commits, but whose response the client never learns.
static void lose_response(dqlite_client *client, const char *script) {
    // This receives all earlier responses.
    OK(dqlite_client_exec(client, "SELECT 1"));
    impatient = client;
    loss = RESPONSE;
    CHECK(dqlite_client_exec(client, script) != DQLITE_CLIENT_OK);
    CHECK(dqlite_client_error_outcome(client) == DQLITE_CLIENT_OUTCOME_UNKNOWN);
    impatient = NULL;
}

static void lost_response_hides_no_state(dqlite_client *client) {
    const char *scripts[] = {
        "PRAGMA case_sensitive_like = ON; INSERT INTO t VALUES (1) --~",
        "CREATE TEMP TABLE t (x); INSERT INTO main.t VALUES (1) --~",
        "CREATE TABLE temp.t (x); INSERT INTO main.t VALUES (1) --~"};
    for (size_t index = 0; index < sizeof scripts / sizeof *scripts; index++) {
        lose_response(client, scripts[index]);
        FAILS(dqlite_client_exec(client, "DELETE FROM t"), SESSION_LOST, NOT_COMMITTED, "reset_session");
        OK(dqlite_client_reset_session(client));
        CHECK(integer(client, "DELETE FROM t RETURNING x") == 1);
    }
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_exec(client, "CREATE TEMP TABLE t (x); INSERT INTO main.t VALUES (1)"));
    lose_response(client, "COMMIT --~");
    dqlite_client_rollback(client);
    FAILS(dqlite_client_exec(client, "DELETE FROM t"), SESSION_LOST, NOT_COMMITTED, "reset_session");
    OK(dqlite_client_reset_session(client));
    CHECK(integer(client, "DELETE FROM t RETURNING x") == 1);

    lose_response(client, "INSERT INTO t SELECT temp.x FROM (SELECT 1 AS x) AS temp --~");
    CHECK(integer(client, "DELETE FROM t RETURNING x") == 1);
}

static int release_lock(void *holder) {
    static int calls;
    if (++calls >= 3) dqlite_client_rollback(holder);
    return 0;
}

static void busy_script_runs_again(dqlite_client *client, const char *addresses) {
    dqlite_client *holder = open_patiently(addresses, "settings");
    CHECK(dqlite_client_begin(holder, DQLITE_CLIENT_IMMEDIATE) == DQLITE_CLIENT_OK);
    dqlite_client_set_interrupt_hook(client, release_lock, holder);
    OK(dqlite_client_exec(client, "PRAGMA busy_timeout = 0; BEGIN; INSERT INTO t VALUES (1); COMMIT"));
    dqlite_client_set_interrupt_hook(client, NULL, NULL);
    STATE(NO_TRANSACTION);
    CHECK(integer(holder, "DELETE FROM t RETURNING x") == 1);
    dqlite_client_close(holder);
    OK(dqlite_client_reset_session(client));
}

static void local_reads_can_follow_a_dump(dqlite_client *client) {
    OK(dqlite_client_exec(client, DUMP "INSERT INTO t VALUES (3)"));
    OK(dqlite_client_read_locally(client, 0));
    CHECK(integer(client, "SELECT x FROM t") == 3);
}

void test_settings(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "settings");
    make_lossy(client);
    OK(dqlite_client_exec(client, "CREATE TABLE t (x PRIMARY KEY); CREATE TABLE child (x REFERENCES t)"));
    RUN(foreign_keys_end_with_their_script, client);
    RUN(foreign_keys_end_with_their_transaction, client);
    RUN(nothing_runs_without_the_state, client);
    RUN(usual_pragmas_allow_a_renewal, client);
    RUN(settings_count_while_they_differ, client);
    RUN(unknown_state_prevents_a_renewal, client);
    RUN(data_version_shows_the_commits_around_a_loss, client, addresses);
    RUN(temporary_objects_count_while_they_exist, client);
    RUN(unknown_outcome_keeps_the_client_usable, client);
    RUN(lost_script_runs_once, client);
    RUN(lost_response_hides_no_state, client);
    RUN(busy_script_runs_again, client, addresses);
    RUN(local_reads_can_follow_a_dump, client);
    dqlite_client_close(client);
}
