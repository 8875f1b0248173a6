// Decides from the text of SQL whether it can write or commit. In doubt, it can. SQLScanner does the same in Swift.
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
    while (is_parameter && is_in_word((unsigned char)*end)) end++;
    return is_parameter && *end == '(' ? after(end, ")") : end;
}

// `word` is in lowercase. This comparison, unlike strncasecmp, does not depend on the locale.
static bool is_word(const char *token, const char *word) {
    for (; *word; token++, word++) {
        if ((*token | 0x20) != *word) return false;
    }
    return !is_in_word((unsigned char)*token);
}

struct dqlc_sql_traits dqlc_sql_scan(const char *sql) {
    const char *first = skip_blanks(sql);
    bool has_with = is_word(first, "with"), starts_statement = true;
    struct dqlc_sql_traits traits = {.only_reads = has_with || is_word(first, "select") || is_word(first, "values")};
    for (const char *token = first; *token; token = skip_blanks(skip_token(token))) {
        if (starts_statement && *token != ';') {
            if (token != first) traits.only_reads = false;
            // This includes the END of CREATE TRIGGER.
            if (is_word(token, "commit") || is_word(token, "end")) traits.may_commit = true;
        }
        if (has_with && (is_word(token, "insert") || is_word(token, "update") || is_word(token, "delete") ||
                         is_word(token, "replace"))) {
            traits.only_reads = false;
        }
        starts_statement = *token == ';';
    }
    return traits;
}
