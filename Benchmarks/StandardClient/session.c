#include "session.h"

#include <ctype.h>
#include <postgresql/libpq-fe.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MAX_STATEMENTS = 64, MAX_PARAMETERS = 16, MAX_CELLS = 256, MAX_TEXT = 512 };

static struct statement {
    char name[64];
    char sql[1024];
} statements[MAX_STATEMENTS] = {
    {"beginWrite", "BEGIN"},
    {"beginRead", "BEGIN"},
    {"commit", "COMMIT"},
    {"rollBack", "ROLLBACK"},
};
static int statement_count = 4;

struct session {
    // The connection is NULL for SQLite.
    PGconn *postgres;
    PGresult *result;
    bool is_prepared[MAX_STATEMENTS];

    sqlite3 *sqlite;
    sqlite3_stmt *prepared[MAX_STATEMENTS];
    int columns;
    struct cell {
        int integer;
        char text[MAX_TEXT];
    } cells[MAX_CELLS];
};

void check(bool has_succeeded, const char *message) {
    if (has_succeeded) return;
    fprintf(stderr, "error: %s\n", message);
    exit(1);
}

void read_statements(const char *path) {
    FILE *file = fopen(path, "r");
    check(file != NULL, "cannot open the file with the queries");
    for (char line[256]; fgets(line, sizeof line, file) != NULL;) {
        if (sscanf(line, "-- name: %63s", statements[statement_count].name) == 1) {
            check(++statement_count < MAX_STATEMENTS, "there are too many statements");
        } else if (line[0] != '-' && line[0] != '\n') {
            char *sql = statements[statement_count - 1].sql;
            check(strlen(sql) + strlen(line) < sizeof statements->sql, "a statement is too long");
            strncat(sql, line, strcspn(line, ";"));
        }
    }
    fclose(file);
}

struct session *open_postgres(const char *source) {
    struct session *session = calloc(1, sizeof *session);
    session->postgres = PQconnectdb(source);
    check(PQstatus(session->postgres) == CONNECTION_OK, PQerrorMessage(session->postgres));
    return session;
}

struct session *open_sqlite(const char *path) {
    // As the limit for all sides, SQLite does not sync, and keeps all pages in its cache.
    const char *settings = "PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF; PRAGMA cache_size = -1000000";
    struct session *session = calloc(1, sizeof *session);
    int status = sqlite3_open_v2(path, &session->sqlite, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);
    if (status == SQLITE_OK) status = sqlite3_exec(session->sqlite, settings, NULL, NULL, NULL);
    check(status == SQLITE_OK, sqlite3_errstr(status));
    return session;
}

// Numbers the parameters in the order of their first use, as SQLite does. Adds the clauses that only PostgreSQL needs,
// because its transactions run concurrently.
static void translate(const struct statement *statement, char *sql) {
    char names[MAX_PARAMETERS][32] = {0};
    for (const char *rest = statement->sql; *rest != '\0';) {
        if (*rest != ':') {
            *sql++ = *rest++;
            continue;
        }
        char name[32] = {0};
        for (int length = 0; isalpha(*++rest); length++) name[length] = *rest;
        int index = 0;
        while (names[index][0] != '\0' && strcmp(names[index], name) != 0) index++;
        strcpy(names[index], name);
        sql += sprintf(sql, "$%d", index + 1);
    }
    *sql = '\0';
    if (strstr(statement->name, "ForUpdate") != NULL) strcpy(sql, " FOR UPDATE");
    if (strcmp(statement->name, "beginRead") == 0) strcpy(sql, " ISOLATION LEVEL REPEATABLE READ READ ONLY");
}

static void keep_result(struct session *session, PGresult *result) {
    ExecStatusType status = PQresultStatus(result);
    check(status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK, PQerrorMessage(session->postgres));
    PQclear(session->result);
    session->result = result;
}

static int run_on_postgres(struct session *session, int index, const char *types, va_list arguments) {
    const char *name = statements[index].name;
    if (!session->is_prepared[index]) {
        char sql[2 * sizeof statements->sql];
        translate(&statements[index], sql);
        keep_result(session, PQprepare(session->postgres, name, sql, 0, NULL));
        session->is_prepared[index] = true;
    }
    const char *values[MAX_PARAMETERS];
    char numbers[MAX_PARAMETERS][16];
    int count = 0;
    for (; types[count] != '\0'; count++) {
        if (types[count] == 'i') sprintf(numbers[count], "%d", va_arg(arguments, int));
        values[count] = types[count] == 'i' ? numbers[count] : va_arg(arguments, const char *);
    }
    keep_result(session, PQexecPrepared(session->postgres, name, count, values, NULL, NULL, 0));
    return PQntuples(session->result);
}

static void copy_cell(struct cell *cell, sqlite3_stmt *statement, int column) {
    if (sqlite3_column_type(statement, column) != SQLITE_TEXT) {
        cell->integer = sqlite3_column_int(statement, column);
        return;
    }
    const unsigned char *text = sqlite3_column_text(statement, column);
    int length = sqlite3_column_bytes(statement, column);
    check(length < MAX_TEXT, "a text is too long");
    memcpy(cell->text, text, (size_t)length + 1);
}

static int run_on_sqlite(struct session *session, int index, const char *types, va_list arguments) {
    if (session->prepared[index] == NULL) {
        int status = sqlite3_prepare_v2(session->sqlite, statements[index].sql, -1, &session->prepared[index], NULL);
        check(status == SQLITE_OK, sqlite3_errmsg(session->sqlite));
    }
    sqlite3_stmt *statement = session->prepared[index];
    for (int number = 1; types[number - 1] != '\0'; number++) {
        if (types[number - 1] == 'i') {
            sqlite3_bind_int(statement, number, va_arg(arguments, int));
        } else {
            sqlite3_bind_text(statement, number, va_arg(arguments, const char *), -1, SQLITE_TRANSIENT);
        }
    }
    int rows = 0;
    session->columns = sqlite3_column_count(statement);
    for (; sqlite3_step(statement) == SQLITE_ROW; rows++) {
        check((rows + 1) * session->columns <= MAX_CELLS, "a result is too large");
        for (int column = 0; column < session->columns; column++) {
            copy_cell(&session->cells[rows * session->columns + column], statement, column);
        }
    }
    if (sqlite3_reset(statement) != SQLITE_OK) check(false, sqlite3_errmsg(session->sqlite));
    return rows;
}

int run(struct session *session, const char *name, const char *types, ...) {
    int index = 0;
    while (statements[index].name[0] != name[0] || strcmp(statements[index].name, name) != 0) {
        check(++index < statement_count, "a statement is missing");
    }
    va_list arguments;
    va_start(arguments, types);
    int rows = (session->postgres != NULL ? run_on_postgres : run_on_sqlite)(session, index, types, arguments);
    va_end(arguments);
    return rows;
}

void begin_write(struct session *session) {
    run(session, "beginWrite", "");
}
void begin_read(struct session *session) {
    run(session, "beginRead", "");
}
void commit(struct session *session) {
    run(session, "commit", "");
}
void roll_back(struct session *session) {
    run(session, "rollBack", "");
}

const char *text_at(const struct session *session, int row, int column) {
    if (session->postgres == NULL) return session->cells[row * session->columns + column].text;
    check(row < PQntuples(session->result), "a row is missing");
    return PQgetvalue(session->result, row, column);
}

int integer_at(const struct session *session, int row, int column) {
    if (session->postgres == NULL) return session->cells[row * session->columns + column].integer;
    return atoi(text_at(session, row, column));
}
