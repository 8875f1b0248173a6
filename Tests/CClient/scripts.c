// Runs the same calls with the client and with plain SQLite, and compares their counts, errors, states, and rows.
#include "support.h"

#include <sqlite3.h>

#define SCHEMA                                                                                                         \
    "CREATE TABLE author (id INTEGER PRIMARY KEY, name UNIQUE);"                                                       \
    "CREATE TABLE book (id INTEGER PRIMARY KEY, author REFERENCES author ON DELETE CASCADE);"                          \
    "INSERT INTO author VALUES (1, 'a'), (2, 'b'); INSERT INTO book VALUES (1, 1), (2, 2)"
#define TRIGGER "CREATE TRIGGER g AFTER INSERT ON author BEGIN INSERT INTO book (author) VALUES (new.id); END"
#define REBUILD(names)                                                                                                 \
    "PRAGMA foreign_keys = OFF; BEGIN; CREATE TABLE n (id INTEGER PRIMARY KEY, name NOT NULL UNIQUE);"                 \
    "INSERT INTO n SELECT id, " names " FROM author; DROP TABLE author; ALTER TABLE n RENAME TO author; COMMIT;"       \
    "PRAGMA foreign_keys = ON"
#define ADD(name) "INSERT INTO author (name) VALUES ('" name "')"

// `begin` and `commit` stand for the client's functions. A statement after `>` is stepped. The rest are scripts.
static const char *const scripts[][8] = {
    {REBUILD("name"), "DELETE FROM author WHERE id = 1"},
    {REBUILD("'same'"), "DELETE FROM author WHERE id = 1"},
    {TRIGGER ";" ADD("c") ";" ADD("d"), ADD("e") ";" ADD("a") ";" ADD("f")},
    {"BEGIN;" ADD("c") "; COMMIT; BEGIN IMMEDIATE;" ADD("d") "; ROLLBACK; BEGIN;" ADD("e") "; END"},
    {"BEGIN;" ADD("c") ";" ADD("a") "; COMMIT", ADD("c")},
    {"BEGIN;" ADD("c") "; COMMIT; BEGIN;" ADD("d") "; SELEC; COMMIT"},
    {"SAVEPOINT a;" ADD("c") "; SAVEPOINT b;" ADD("d") "; ROLLBACK TO b; RELEASE a"},
    {"CREATE TEMP TABLE x AS SELECT name || '2' AS name FROM author; INSERT INTO author (name) SELECT * FROM x"},
    {"BEGIN; PRAGMA defer_foreign_keys = ON; INSERT INTO book VALUES (3, 3);" ADD("c") "; COMMIT"},
    {"BEGIN; PRAGMA defer_foreign_keys = ON; INSERT INTO book VALUES (3, 3); COMMIT"},
    {"SELECT * FROM author;" ADD("c") " RETURNING id; SELECT 1"},
    {">UPDATE author SET name = name || '2' RETURNING id", ">DELETE FROM book WHERE 0 RETURNING id"},
    {TRIGGER, ">INSERT INTO author VALUES (51, 'c') RETURNING name", ">" ADD("a") " RETURNING id"},
    {"begin", ">" ADD("c") " RETURNING id", ">SELECT * FROM book", ">DELETE FROM author RETURNING id", "commit"},
    {"begin", TRIGGER, ADD("c"), ADD("a"), "commit"},
    {"begin", "SAVEPOINT s", ADD("c"), "ROLLBACK TO s", ADD("d"), "RELEASE s", "commit"},
    {"begin", ADD("c"), "ROLLBACK", ADD("d"), "begin", ADD("e"), "commit"},
    {"begin", ADD("c"), "COMMIT", ADD("d")},
    {"begin", ADD("c") "; END", "begin", ADD("d"), ">ROLLBACK"},
    {"begin", ADD("c"), "INSERT OR ROLLBACK INTO author VALUES (1, 'x')"},
    {"PRAGMA case_sensitive_like = ON;" ADD("Tmp1") ";" ADD("tmp2"), "DELETE FROM author WHERE name LIKE 'tmp%'"},
    {"CREATE TEMP TABLE book (id, author); INSERT INTO book VALUES (7, 7)", "DELETE FROM book"},
    {"PRAGMA foreign_keys = OFF; CREATE TEMP TABLE x AS SELECT 1", "DELETE FROM author WHERE id IN x"},
    {">PRAGMA legacy_alter_table = OFF", ">PRAGMA busy_timeout = 9", "PRAGMA cache_size = 9", "PRAGMA query_only = 1",
     ADD("c")},
    {"begin", "CREATE TEMP TABLE book (id, author)", "commit", ">INSERT INTO book VALUES (7, 7)"},
    {ADD("c"), "UPDATE book SET author = last_insert_rowid()"},
};

// These need DQLITE_CLIENT_SESSION.
static const char *const sessions[][8] = {
    {"PRAGMA foreign_keys = OFF; CREATE TABLE n (id INTEGER PRIMARY KEY, name)",
     "INSERT INTO n SELECT * FROM author; DROP TABLE author; ALTER TABLE n RENAME TO author"},
    {">BEGIN", ">" ADD("c"), ADD("a"), "BEGIN", ">COMMIT", "COMMIT"},
    {"SAVEPOINT a", ADD("c"), ">SAVEPOINT b", ADD("d"), "ROLLBACK TO b", ">RELEASE a"},
    {"BEGIN", "COMMIT; BEGIN", ADD("c"), "ROLLBACK; BEGIN", ADD("d"), "commit"},
    {"BEGIN; SELEC", ADD("c"), "ROLLBACK"},
    {"BEGIN; PRAGMA defer_foreign_keys = ON; INSERT INTO book VALUES (3, 3)", "COMMIT", ADD("c"), "COMMIT"},
};

static bool keeps_session;

static int run(dqlite_client *client, const char *sql) {
    if (strcmp(sql, "begin") == 0) return dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE);
    if (strcmp(sql, "commit") == 0) return dqlite_client_commit(client);
    if (*sql != '>') return dqlite_client_exec(client, sql);
    dqlite_client_stmt *stmt = prepare(client, sql + 1);
    int status;
    while ((status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW) continue;
    dqlite_client_finalize(stmt);
    return status == DQLITE_CLIENT_DONE ? DQLITE_CLIENT_OK : status;
}

static void compare_rows(dqlite_client *client, sqlite3 *plain) {
    const char *sql = "SELECT (SELECT json_group_array(id || name) FROM (SELECT * FROM author ORDER BY id)) ||"
                      "(SELECT json_group_array(id || author) FROM main.book) ||"
                      "(SELECT group_concat(sql) FROM sqlite_schema)";
    sqlite3_stmt *expected;
    CHECK(sqlite3_prepare_v2(plain, sql, -1, &expected, NULL) == SQLITE_OK && sqlite3_step(expected) == SQLITE_ROW);
    dqlite_client_stmt *stmt = prepare(client, sql);
    ROW(stmt);
    CHECK(strcmp(dqlite_client_column_text(stmt, 0), (const char *)sqlite3_column_text(expected, 0)) == 0);
    dqlite_client_finalize(stmt);
    sqlite3_finalize(expected);
}

static void compare_call(dqlite_client *client, sqlite3 *plain, const char *call) {
#define HOLDS(condition) check(condition, call, client, __FILE__, __LINE__)
    bool is_outside = !keeps_session && sqlite3_get_autocommit(plain) && strcmp(call, "begin") != 0;
    int changes = sqlite3_total_changes(plain);
    int expected = sqlite3_exec(plain, call + (*call == '>'), NULL, NULL, NULL), status = run(client, call);
    HOLDS((status == DQLITE_CLIENT_OK) == (expected == SQLITE_OK));
    if (expected != SQLITE_OK) {
        HOLDS(dqlite_client_error_sqlite_code(client) == sqlite3_extended_errcode(plain));
        HOLDS(strstr(dqlite_client_error_message(client), sqlite3_errmsg(plain)));
        HOLDS(keeps_session || dqlite_client_error_outcome(client) != DQLITE_CLIENT_OUTCOME_UNKNOWN);
    } else if (changes != sqlite3_total_changes(plain)) {
        HOLDS(dqlite_client_changes(client) == sqlite3_changes(plain));
        HOLDS(!strstr(call, "INSERT") || dqlite_client_last_insert_rowid(client) == sqlite3_last_insert_rowid(plain));
    }
    // A script's transaction, and its setting for foreign keys, end with its call.
    if (is_outside) {
        sqlite3_exec(plain, "ROLLBACK", NULL, NULL, NULL);
        CHECK(sqlite3_exec(plain, "PRAGMA foreign_keys = ON", NULL, NULL, NULL) == SQLITE_OK);
    }
    bool is_open = dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_OPEN;
    HOLDS(is_open == !sqlite3_get_autocommit(plain));
}

static void compare_calls(const char *addresses, const char *const *calls) {
    static int count;
    char name[32];
    snprintf(name, sizeof name, "script-%d", count++);
    dqlite_client *client = open_patiently(addresses, name);
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_SESSION, keeps_session));
    sqlite3 *plain;
    CHECK(sqlite3_open(":memory:", &plain) == SQLITE_OK);
    compare_call(client, plain, "PRAGMA foreign_keys = ON;" SCHEMA);
    for (; *calls; calls++) compare_call(client, plain, *calls);
    dqlite_client_rollback(client);
    sqlite3_exec(plain, "ROLLBACK", NULL, NULL, NULL);
    compare_rows(client, plain);
    sqlite3_close(plain);
    dqlite_client_close(client);
}

static void calls_do_what_sqlite_does(const char *addresses) {
    for (size_t index = 0; index < sizeof scripts / sizeof *scripts; index++) compare_calls(addresses, scripts[index]);
}

static void session_does_what_sqlite_does(const char *addresses) {
    keeps_session = true;
    calls_do_what_sqlite_does(addresses);
    for (size_t index = 0; index < sizeof sessions / sizeof *sessions; index++)
        compare_calls(addresses, sessions[index]);
    keeps_session = false;
}

static void script_must_end_its_transaction(dqlite_client *client) {
    OK(dqlite_client_exec(client, SCHEMA));
    CHECK(dqlite_client_exec(client, "BEGIN; DELETE FROM book") == DQLITE_CLIENT_ERROR);
    CHECK(strstr(dqlite_client_error_message(client), "left a transaction open"));
    CHECK(dqlite_client_error_outcome(client) == DQLITE_CLIENT_NOT_COMMITTED);
    CHECK(integer(client, "SELECT count(*) FROM book") == 2);
    // A connection has at most 256 sessions.
    for (int count = 0; count < 300; count++) OK(dqlite_client_exec(client, "PRAGMA foreign_keys = OFF; SELECT 1"));
}

static void trigger_commits_nothing(dqlite_client *client) {
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    OK(dqlite_client_exec(client, TRIGGER));
    FAILS(dqlite_client_exec(client, ADD("a")), ERROR, NOT_COMMITTED, "UNIQUE");
    dqlite_client_rollback(client);
}

static void changes_that_remain_are_reported(dqlite_client *client) {
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    const char *sql = "INSERT OR FAIL INTO author (name) VALUES ('c'), ('a')";
    FAILS(dqlite_client_exec(client, sql), ERROR, OUTCOME_UNKNOWN, "UNIQUE");
    FAILS(dqlite_client_exec(client, ADD("d") ";" ADD("a")), ERROR, OUTCOME_UNKNOWN, "UNIQUE");
    FAILS(dqlite_client_exec(client, ADD("a")), ERROR, NOT_COMMITTED, "UNIQUE");
    CHECK(integer(client, "SELECT count(*) FROM author") == 4);
    dqlite_client_rollback(client);
}

static void statement_after_commit_is_a_lasting_error(dqlite_client *client) {
    OK(dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE));
    FAILS(dqlite_client_exec(client, "COMMIT; BEGIN"), TRANSACTION_ENDED, NOT_COMMITTED, "after COMMIT");
    CHECK(!dqlite_client_error_is_temporary(client));
    dqlite_client_rollback(client);
}

static void rowid_outlasts_other_statements(dqlite_client *client) {
    OK(dqlite_client_exec(client, "INSERT INTO book VALUES (71, 1)"));
    const char *calls[] = {"UPDATE book SET author = 2", "begin", ">DELETE FROM book RETURNING id", "commit"};
    for (size_t index = 0; index < sizeof calls / sizeof *calls; index++) {
        OK(run(client, calls[index]));
        CHECK(dqlite_client_last_insert_rowid(client) == 71);
    }
    OK(dqlite_client_exec(client, "INSERT INTO book VALUES (0, 1)"));
    CHECK(dqlite_client_last_insert_rowid(client) == 0);
}

static void binds_need_a_reset(dqlite_client *client) {
    dqlite_client_stmt *stmt = prepare(client, "SELECT id FROM author WHERE id = ?");
    OK(dqlite_client_bind_int64(stmt, 1, 1));
    ROW(stmt);
    FAILS(dqlite_client_bind_int64(stmt, 1, 2), MISUSE, NOT_COMMITTED, "still being read");
    FAILS(dqlite_client_bind_text(stmt, 1, "2", -1), MISUSE, NOT_COMMITTED, "still being read");
    OK(dqlite_client_reset(stmt));
    OK(dqlite_client_bind_int64(stmt, 1, 2));
    ROW(stmt);
    CHECK(dqlite_client_column_int64(stmt, 0) == 2);
    dqlite_client_finalize(stmt);
}

void test_scripts(const char *addresses) {
    dqlite_client *client = open_patiently(addresses, "scripts");
    RUN(calls_do_what_sqlite_does, addresses);
    RUN(script_must_end_its_transaction, client);
    RUN(trigger_commits_nothing, client);
    RUN(session_does_what_sqlite_does, addresses);
    RUN(changes_that_remain_are_reported, client);
    RUN(statement_after_commit_is_a_lasting_error, client);
    RUN(rowid_outlasts_other_statements, client);
    RUN(binds_need_a_reset, client);
    dqlite_client_close(client);
}
