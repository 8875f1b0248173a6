// Compares the tokenizer with SQLite, on the table that the tests of DqliteSQL use too.
#include "../../Sources/CDqliteClient/internal.h"
#include "support.h"

#include <sqlite3.h>

enum { MAXIMUM_LINES = 100, LINE_SIZE = 256 };

struct actions {
    bool selects, commits;
};

static int note(void *context, int code, const char *argument, const char *b, const char *c, const char *d) {
    (void)b, (void)c, (void)d;
    struct actions *actions = context;
    actions->selects |= code == SQLITE_SELECT;
    actions->commits |= code == SQLITE_TRANSACTION && strcmp(argument, "COMMIT") == 0;
    return SQLITE_OK;
}

static void compare(sqlite3 *plain, const char *sql) {
#define HOLDS(condition) check(condition, sql, NULL, __FILE__, __LINE__)
    struct actions actions = {0};
    sqlite3_set_authorizer(plain, note, &actions);
    int count = 0;
    bool only_reads = false, has_parameters = false;
    for (const char *rest = sql, *start = sql; *rest;) {
        sqlite3_stmt *stmt;
        HOLDS(sqlite3_prepare_v2(plain, rest, -1, &stmt, &rest) == SQLITE_OK);
        if (!stmt) continue;
        HOLDS(dqlc_sql_skip_statement(start) == rest);
        only_reads = ++count == 1 && actions.selects && sqlite3_stmt_readonly(stmt) && !sqlite3_stmt_isexplain(stmt);
        size_t parameters = (size_t)sqlite3_bind_parameter_count(stmt);
        has_parameters |= parameters > 0;
        char *names[LINE_SIZE] = {0}, *text = strndup(start, (size_t)(rest - start));
        HOLDS(dqlc_sql_name_parameters(text, names, LINE_SIZE) == (int)parameters);
        for (size_t index = 0; index < parameters; index++) {
            const char *name = sqlite3_bind_parameter_name(stmt, (int)index + 1);
            HOLDS(name && names[index] ? strcmp(name, names[index]) == 0 : name == names[index]);
            free(names[index]);
        }
        free(text);
        sqlite3_finalize(stmt);
        start = rest;
    }
    struct dqlc_sql_traits traits = dqlc_sql_scan(sql);
    HOLDS(traits.only_reads == only_reads);
    HOLDS(traits.may_commit == actions.commits);
    HOLDS(traits.has_parameters == has_parameters);
    sqlite3_set_authorizer(plain, NULL, NULL);
}

void test_tokens(const char *path) {
    static char table[MAXIMUM_LINES][LINE_SIZE];
    int count = 0;
    FILE *file = fopen(path, "r");
    CHECK(file != NULL);
    for (; count < MAXIMUM_LINES && fgets(table[count], LINE_SIZE, file); count++) {
        CHECK(strchr(table[count], '\n') != NULL);
        *strchr(table[count], '\n') = 0;
        for (char *mark; (mark = strstr(table[count], "¶"));) memcpy(mark, " \n", 2);
    }
    CHECK(feof(file) && count > 1);
    fclose(file);
    sqlite3 *plain;
    CHECK(sqlite3_open(":memory:", &plain) == SQLITE_OK);
    CHECK(sqlite3_exec(plain, table[0], NULL, NULL, NULL) == SQLITE_OK);
    for (int line = 1; line < count; line++) compare(plain, table[line]);

    const char *blanks[] = {"", "", " ", "\r\n", "\t\v\f", " \xef\xbb\xbf", "/* ; ' */", " -- ; \"\n", "/***/"};
    unsigned seed = 1;
    for (int round = 0; round < 5000; round++) {
        char sql[4 * LINE_SIZE] = "";
        for (int rest = rand_r(&seed) % 3; rest >= 0; rest--) {
            strcat(sql, blanks[(size_t)rand_r(&seed) % (sizeof blanks / sizeof *blanks)]);
            strcat(sql, table[1 + rand_r(&seed) % (count - 1)]);
            strcat(sql, blanks[(size_t)rand_r(&seed) % (sizeof blanks / sizeof *blanks)]);
            if (rest > 0 || rand_r(&seed) % 2) strcat(sql, rand_r(&seed) % 2 ? ";" : "; ;");
        }
        compare(plain, sql);
    }
    sqlite3_close(plain);
}
