// Reads the tokens of SQL as SQLite does, to tell reads from writes, and to find the names of parameters. The module
// DqliteSQL does the same in Swift.
#include "internal.h"

static bool is_in_word(unsigned char byte) {
    unsigned char letter = byte | 0x20;
    return (letter >= 'a' && letter <= 'z') || (byte >= '0' && byte <= '9') || byte == '_' || byte == '$' ||
           byte >= 0x80;
}

// Returns the position after the next occurrence of `end`, or the end of the text.
static const char *after(const char *text, const char *end) {
    const char *found = strstr(text, end);
    return found ? found + strlen(end) : text + strlen(text);
}

static const char *skip_blanks(const char *text) {
    for (;;) {
        // A vertical tab is white space only after other white space.
        if (*text != '\v') text += strspn(text, " \t\n\v\f\r");
        if (text[0] == '-' && text[1] == '-') {
            text += strcspn(text, "\n");
        } else if (text[0] == '/' && text[1] == '*' && text[2]) {
            text = after(text + 2, "*/");
        } else if (strncmp(text, "\xef\xbb\xbf", 3) == 0) {
            // SQLite treats a byte order mark as whitespace.
            text += 3;
        } else {
            return text;
        }
    }
}

static bool is_parameter(const char *token) {
    if (!strchr("$@:#", *token)) return *token == '?';
    for (token++; strncmp(token, "::", 2) == 0;) token += 2;
    return is_in_word((unsigned char)*token);
}

// A number or an operator can count as several tokens, which makes no difference here.
static const char *skip_token(const char *text) {
    // A doubled quote looks like two strings, which has the same effect.
    if (strchr("'\"`[", *text)) return after(text + 1, (char[]){*text == '[' ? ']' : *text, 0});
    const char *end = text + 1;
    if (*text == '?') return end + strspn(end, "0123456789");
    if (!is_parameter(text)) {
        while (is_in_word((unsigned char)*text) && is_in_word((unsigned char)*end)) end++;
        return end;
    }
    while (is_in_word((unsigned char)*end) || strncmp(end, "::", 2) == 0) end += *end == ':' ? 2 : 1;
    // A parameter of the form $name(...) can contain quotes and semicolons.
    if (*end != '(') return end;
    end += strcspn(end, ") \t\n\v\f\r");
    return end + (*end == ')');
}

static const char *next_token(const char *token) {
    return *token ? skip_blanks(skip_token(token)) : token;
}

// `word` is in lowercase. This comparison, unlike strncasecmp, does not depend on the locale.
static bool is_word(const char *token, const char *word) {
    for (; *word; token++, word++) {
        if ((*token >= 'A' && *token <= 'Z' ? *token | 0x20 : *token) != *word) return false;
    }
    return !is_in_word((unsigned char)*token);
}

static const char *first_token(const char *sql) {
    for (sql = skip_blanks(sql); *sql == ';';) sql = next_token(sql);
    return sql;
}

const char *dqlc_sql_first_token(const char *sql, size_t *size) {
    const char *token = first_token(sql);
    *size = *token ? (size_t)(skip_token(token) - token) : 0;
    return token;
}

static bool is_trigger(const char *token) {
    if (is_word(token, "explain")) token = next_token(token);
    if (is_word(token, "query")) token = next_token(next_token(token));
    if (!is_word(token, "create")) return false;
    token = next_token(token);
    return is_word(is_word(token, "temp") || is_word(token, "temporary") ? next_token(token) : token, "trigger");
}

const char *dqlc_sql_skip_statement(const char *sql) {
    const char *token = first_token(sql);
    // The statements in the body of a trigger have semicolons too. The trigger ends with `; END ;`.
    for (bool is_in_body = is_trigger(token); *token; token = next_token(token)) {
        if (*token != ';') continue;
        if (!is_in_body) return token + 1;
        const char *next = next_token(token);
        if (is_word(next, "end") && *next_token(next) == ';') is_in_body = false;
    }
    return token;
}

const char *dqlc_sql_last_pragmas(const char *sql) {
    const char *rest = sql;
    for (const char *first = first_token(sql); *first; first = first_token(sql)) {
        sql = dqlc_sql_skip_statement(first);
        if (!is_word(first, "pragma")) rest = sql;
    }
    return rest;
}

// Returns the first token of a statement after its common tables.
static const char *verb(const char *token) {
    if (!is_word(token, "with")) return token;
    for (int depth = 0; *token; token = next_token(token)) {
        depth += (*token == '(') - (*token == ')');
        // AS follows the names of a table's columns, and a comma or the statement follows its query.
        const char *next = next_token(token);
        if (*token == ')' && depth == 0 && *next != ',' && !is_word(next, "as")) return next;
    }
    return token;
}

// Returns whether a ROLLBACK names a savepoint.
static bool has_to(const char *token) {
    while (*token && *token != ';' && !is_word(token, "to")) token = next_token(token);
    return is_word(token, "to");
}

// Like is_word(), but the word may be in quotes.
static bool is_name(const char *token, const char *word) {
    return *token && is_word(token + (strchr("'\"`[", *token) != NULL), word);
}

// Returns whether a statement may create a TEMP object.
static bool creates_temporary(const char *token) {
    if (!is_word(token, "create")) return false;
    token = next_token(token);
    if (is_word(token, "temp") || is_word(token, "temporary")) return true;
    for (; *token && *token != ';'; token = next_token(token)) {
        if (is_name(token, "temp") && *next_token(token) == '.') return true;
    }
    return false;
}

struct pragma {
    // The value is NULL if the PRAGMA has none.
    const char *name, *value;
};

static struct pragma read_pragma(const char *keyword) {
    const char *first = next_token(keyword);
    const char *name = *next_token(first) == '.' ? next_token(next_token(first)) : first, *sign = next_token(name);
    return (struct pragma){name, *sign == '=' || *sign == '(' ? next_token(sign) : NULL};
}

bool dqlc_sql_may_leave_state(const char *sql) {
    for (const char *token = skip_blanks(sql); *token; token = next_token(token)) {
        if (creates_temporary(token)) return true;
        if (!is_word(token, "pragma")) continue;
        struct pragma pragma = read_pragma(token);
        // Migrations have these two. Only the version of the TEMP database would belong to the session.
        bool is_harmless = is_name(pragma.name, "foreign_keys") || is_name(next_token(token), "user_version");
        if (pragma.value && !is_harmless) return true;
    }
    return false;
}

bool dqlc_sql_changes(const char *sql, const char *name, int64_t value) {
    static const char words[][4][6] = {{"off", "0", "false", "no"}, {"on", "1", "true", "yes"}};
    const char *last = NULL;
    for (const char *token = skip_blanks(sql); *token; token = next_token(token)) {
        if (!is_word(token, "pragma")) continue;
        struct pragma pragma = read_pragma(token);
        if (pragma.value && is_name(pragma.name, name)) last = pragma.value;
    }
    for (size_t index = 0; last && (value == 0 || value == 1) && index < 4; index++) {
        if (is_name(last, words[value][index])) return false;
    }
    return last != NULL;
}

struct dqlc_sql_traits dqlc_sql_scan(const char *sql) {
    struct dqlc_sql_traits traits = {0};
    size_t statements = 0, pragmas = 0;
    for (const char *first = first_token(sql); *first; first = first_token(dqlc_sql_skip_statement(first))) {
        statements++;
        pragmas += is_word(first, "pragma");
        if (is_word(first, "commit") || is_word(first, "end")) traits.may_commit = true;
        if (is_word(first, "rollback") && !has_to(first)) traits.may_roll_back = true;
    }
    for (const char *token = skip_blanks(sql); *token; token = next_token(token)) {
        if (is_word(token, "returning")) traits.may_return_rows = true;
        if (is_word(token, "immediate") || is_word(token, "exclusive")) traits.may_begin_with_lock = true;
        if (is_parameter(token)) traits.has_parameters = true;
    }
    const char *first = verb(first_token(sql));
    traits.only_reads = statements == 1 && (is_word(first, "select") || is_word(first, "values"));
    traits.only_begins = statements == 1 && is_word(first, "begin");
    traits.changes_rows =
        is_word(first, "insert") || is_word(first, "replace") || is_word(first, "update") || is_word(first, "delete");
    static const char locking[][8] = {"begin", "create", "drop", "alter", "reindex", "analyze", "vacuum"};
    for (size_t index = 0; index < sizeof locking / sizeof *locking; index++) {
        if (is_word(first, locking[index])) traits.locks_without_rows = true;
    }
    traits.has_pragma = pragmas > 0;
    traits.turns_keys_off = pragmas > 0 && dqlc_sql_changes(sql, "foreign_keys", 1);
    traits.is_data_version = pragmas == 1 && statements == 1 && is_name(read_pragma(first).name, "data_version");
    traits.is_script = statements > 1 && statements > pragmas;
    return traits;
}

static bool is_among(const char *name, size_t size, char *const *names, size_t count) {
    for (size_t index = 0; index < count; index++) {
        if (names[index] && strncmp(names[index], name, size) == 0 && !names[index][size]) return true;
    }
    return false;
}

// As in SQLite, a parameter gets the index after the highest so far, unless it has a number or repeats a name.
int dqlc_sql_name_parameters(const char *sql, char **names, size_t count) {
    size_t highest = 0;
    for (const char *token = skip_blanks(sql); *token; token = next_token(token)) {
        if (!is_parameter(token)) continue;
        size_t size = (size_t)(skip_token(token) - token);
        if (*token != '?' && is_among(token, size, names, highest)) continue;
        size_t index = *token == '?' && size > 1 ? strtoul(token + 1, NULL, 10) : highest + 1;
        if (index < 1 || index > count) continue;
        if (index > highest) highest = index;
        if (size == 1 || names[index - 1]) continue;
        if (!(names[index - 1] = strndup(token, size))) return -1;
    }
    return (int)highest;
}
