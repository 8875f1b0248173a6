// Decides from the text of SQL whether it can write or commit. In doubt, it can. SQLScanner does the same in Swift.
// Also finds the names of its parameters.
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
        text += strspn(text, " \t\n\v\f\r");
        if (text[0] == '-' && text[1] == '-') {
            text = after(text + 2, "\n");
        } else if (text[0] == '/' && text[1] == '*') {
            text = after(text + 2, "*/");
        } else if (strncmp(text, "\xef\xbb\xbf", 3) == 0) {
            // SQLite treats a byte order mark as whitespace.
            text += 3;
        } else {
            return text;
        }
    }
}

static const char *skip_token(const char *text) {
    // A doubled quote looks like two strings, which has the same effect.
    if (strchr("'\"`[", *text)) return after(text + 1, (char[]){*text == '[' ? ']' : *text, 0});
    const char *end = text;
    while (is_in_word((unsigned char)*end)) end++;
    // A parameter of the form $name(...) can contain quotes and semicolons.
    bool is_parameter = *text == '$' || (end == text && strchr("@:#", *text));
    if (end == text) end++;
    while (is_parameter && (is_in_word((unsigned char)*end) || strncmp(end, "::", 2) == 0)) end += *end == ':' ? 2 : 1;
    if (*text == '?') end += strspn(end, "0123456789");
    return is_parameter && *end == '(' ? after(end, ")") : end;
}

// `word` is in lowercase. This comparison, unlike strncasecmp, does not depend on the locale.
static bool is_word(const char *token, const char *word) {
    for (; *word; token++, word++) {
        if ((*token | 0x20) != *word) return false;
    }
    return !is_in_word((unsigned char)*token);
}

static bool is_parameter(const char *token) {
    if (!strchr("$@:#", *token)) return *token == '?';
    for (token++; strncmp(token, "::", 2) == 0;) token += 2;
    return is_in_word((unsigned char)*token);
}

// REPLACE is also a function, and can be a name.
static bool begins_change(const char *token) {
    return is_word(token, "insert") || is_word(token, "update") || is_word(token, "delete") ||
           (is_word(token, "replace") && is_word(skip_blanks(skip_token(token)), "into"));
}

struct dqlc_sql_traits dqlc_sql_scan(const char *sql) {
    const char *first = skip_blanks(sql);
    while (*first == ';') first = skip_blanks(first + 1);
    bool has_with = is_word(first, "with"), starts_statement = true;
    struct dqlc_sql_traits traits = {.only_reads = has_with || is_word(first, "select") || is_word(first, "values")};
    for (const char *token = first; *token; token = skip_blanks(skip_token(token))) {
        if (starts_statement && *token != ';') {
            if (token != first) traits.only_reads = false;
            if (is_word(token, "begin")) traits.begins = true;
            // This includes the END of CREATE TRIGGER.
            if (is_word(token, "commit") || is_word(token, "end")) traits.may_commit = true;
        }
        if ((has_with || token == first) && begins_change(token)) {
            traits.only_reads = false;
            traits.changes_rows = true;
        }
        if (is_word(token, "returning")) traits.may_return_rows = true;
        if (is_parameter(token)) traits.has_parameters = true;
        starts_statement = *token == ';';
    }
    return traits;
}

static bool is_among(const char *name, size_t size, char *const *names, size_t count) {
    for (size_t index = 0; index < count; index++) {
        if (names[index] && strncmp(names[index], name, size) == 0 && !names[index][size]) return true;
    }
    return false;
}

// As in SQLite, a parameter gets the index after the highest so far, unless it has a number or repeats a name.
bool dqlc_sql_name_parameters(const char *sql, char **names, size_t count) {
    size_t highest = 0;
    for (const char *token = skip_blanks(sql); *token; token = skip_blanks(skip_token(token))) {
        if (!is_parameter(token)) continue;
        size_t size = (size_t)(skip_token(token) - token);
        if (*token != '?' && is_among(token, size, names, highest)) continue;
        size_t index = *token == '?' && size > 1 ? strtoul(token + 1, NULL, 10) : highest + 1;
        if (index < 1 || index > count) continue;
        if (index > highest) highest = index;
        if (size == 1 || names[index - 1]) continue;
        if (!(names[index - 1] = strndup(token, size))) return false;
    }
    return true;
}
