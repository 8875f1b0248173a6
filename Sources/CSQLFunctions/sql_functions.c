#define _GNU_SOURCE

#include "sql_functions.h"

#include "json_guards.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

typedef const unsigned char *bytes;

static bool is_continuation(unsigned char byte) { return (byte & 0xc0) == 0x80; }

/// Returns the address of the first occurrence of `needle`, or NULL. The C library's function takes linear time, but
/// needs longer than memchr to prepare the search.
static bytes find(bytes text, size_t text_size, bytes needle, size_t needle_size) {
    if (needle_size == 1) return memchr(text, needle[0], text_size);
    return memmem(text, text_size, needle, needle_size);
}

static int64_t maximum_size(sqlite3_context *context) {
    return sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LENGTH, -1);
}

// MARK: instr

static void instr(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    int text_type = sqlite3_value_type(arguments[0]), needle_type = sqlite3_value_type(arguments[1]);
    if (text_type == SQLITE_NULL || needle_type == SQLITE_NULL) return;
    // If one argument is a BLOB and the other one is not, SQLite treats the BLOB as text. Its bytes are the same.
    bool is_text = text_type != SQLITE_BLOB || needle_type != SQLITE_BLOB;
    bytes text = text_type == SQLITE_BLOB ? sqlite3_value_blob(arguments[0]) : sqlite3_value_text(arguments[0]);
    bytes needle = needle_type == SQLITE_BLOB ? sqlite3_value_blob(arguments[1]) : sqlite3_value_text(arguments[1]);
    size_t text_size = (size_t)sqlite3_value_bytes(arguments[0]);
    size_t needle_size = (size_t)sqlite3_value_bytes(arguments[1]);
    if (needle_size == 0) return sqlite3_result_int(context, 1);
    if (needle == NULL || (text == NULL && text_size > 0)) return sqlite3_result_error_nomem(context);
    if (text_size < needle_size) return sqlite3_result_int(context, 0);
    // In text, SQLite searches only at the first byte of each character, and at the start.
    if (is_text && is_continuation(needle[0])) {
        return sqlite3_result_int(context, memcmp(text, needle, needle_size) == 0);
    }
    bytes found = find(text, text_size, needle, needle_size);
    if (found == NULL) return sqlite3_result_int(context, 0);
    int position = 1;
    if (is_text) {
        for (bytes byte = text + 1; byte <= found; byte++) position += !is_continuation(*byte);
    } else {
        position += (int)(found - text);
    }
    sqlite3_result_int(context, position);
}

// MARK: replace

static void replace(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    bytes text = sqlite3_value_text(arguments[0]);
    if (text == NULL) return;
    size_t text_size = (size_t)sqlite3_value_bytes(arguments[0]);
    bytes pattern = sqlite3_value_text(arguments[1]);
    if (pattern == NULL) return;
    if (pattern[0] == 0) {
        // From version 3.45 on, SQLite returns text even if the argument is a number.
        if (sqlite3_libversion_number() < 3045000) return sqlite3_result_value(context, arguments[0]);
        return sqlite3_result_text(context, (const char *)text, (int)text_size, SQLITE_TRANSIENT);
    }
    size_t pattern_size = (size_t)sqlite3_value_bytes(arguments[1]);
    bytes replacement = sqlite3_value_text(arguments[2]);
    if (replacement == NULL) return;
    size_t replacement_size = (size_t)sqlite3_value_bytes(arguments[2]);
    int64_t limit = maximum_size(context);
    if ((int64_t)text_size + 1 > limit) return sqlite3_result_error_toobig(context);

    bytes end = text + text_size;
    int64_t size = (int64_t)text_size;
    for (bytes next = text; (next = find(next, (size_t)(end - next), pattern, pattern_size)) != NULL;) {
        size += (int64_t)replacement_size - (int64_t)pattern_size;
        next += pattern_size;
    }
    if (size > limit) return sqlite3_result_error_toobig(context);
    unsigned char *result = sqlite3_malloc64((sqlite3_uint64)size + 1), *output = result;
    if (result == NULL) return sqlite3_result_error_nomem(context);
    while (true) {
        bytes next = find(text, (size_t)(end - text), pattern, pattern_size);
        size_t kept = (size_t)((next == NULL ? end : next) - text);
        memcpy(output, text, kept);
        output += kept;
        if (next == NULL) break;
        memcpy(output, replacement, replacement_size);
        output += replacement_size;
        text = next + pattern_size;
    }
    *output = 0;
    sqlite3_result_text(context, (char *)result, (int)size, sqlite3_free);
}

// MARK: trim

enum side { LEFT = 1, RIGHT = 2, BOTH = 3 };

/// The data of a registered `trim`, `ltrim`, or `rtrim`.
struct trim {
    enum side side;
    sf_is_stopped is_stopped;
    void *context;
};

struct character {
    bytes start;
    unsigned size;
};

/// The number of comparisons after which `trim` asks whether it has to end. They take about 20 microseconds.
enum { COMPARISONS = 10000 };

/// Returns the size of the first character of the set with which the text begins or ends, or zero if there is none.
static unsigned match(const struct character *set, size_t count, bytes text, size_t size, enum side side) {
    for (size_t index = 0; index < count; index++) {
        unsigned length = set[index].size;
        if (length <= size && memcmp(side == LEFT ? text : text + size - length, set[index].start, length) == 0) {
            return length;
        }
    }
    return 0;
}

static void trim(sqlite3_context *context, int argument_count, sqlite3_value **arguments) {
    const struct trim *trim = sqlite3_user_data(context);
    if (sqlite3_value_type(arguments[0]) == SQLITE_NULL) return;
    bytes text = sqlite3_value_text(arguments[0]);
    if (text == NULL) return;
    size_t size = (size_t)sqlite3_value_bytes(arguments[0]), count = 0;
    bytes characters = argument_count == 1 ? (bytes) " " : sqlite3_value_text(arguments[1]);
    if (characters == NULL) return;

    // The set ends at the first NUL. A character is a byte, or a byte from 0xc0 on with all its continuation bytes.
    struct character first, *set = &first;
    for (int pass = 0; pass < 2; pass++) {
        count = 0;
        for (bytes next = characters; *next != 0; count++) {
            bytes start = next;
            if (*next++ >= 0xc0) {
                while (is_continuation(*next)) next++;
            }
            if (pass == 1) set[count] = (struct character){start, (unsigned)(next - start)};
        }
        if (pass == 1 || count <= 1) continue;
        // SQLite's own function fails if it needs more memory than a value may have, which is 12 bytes for a character.
        if ((int64_t)count * 12 > maximum_size(context)) return sqlite3_result_error_toobig(context);
        set = sqlite3_malloc64(count * sizeof(struct character));
        if (set == NULL) return sqlite3_result_error_nomem(context);
    }

    size_t comparisons = 0;
    bool is_stopped = false;
    for (enum side side = LEFT; side <= RIGHT && !is_stopped; side++) {
        if (!(trim->side & side)) continue;
        while (size > 0) {
            unsigned length = match(set, count, text, size, side);
            if (length == 0) break;
            if (side == LEFT) text += length;
            size -= length;
            comparisons += count;
            if (comparisons >= COMPARISONS) {
                comparisons = 0;
                is_stopped = trim->is_stopped(trim->context);
                if (is_stopped) break;
            }
        }
    }
    if (is_stopped) {
        sqlite3_result_error_code(context, SQLITE_INTERRUPT);
    } else {
        sqlite3_result_text(context, (const char *)text, (int)size, SQLITE_TRANSIENT);
    }
    if (set != &first) sqlite3_free(set);
}

int sf_register(sqlite3 *connection, sf_is_stopped is_stopped, sf_is_taken is_taken, void *context) {
    int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS;
    int result = SQLITE_OK;
    if (!is_taken(context, "instr")) {
        result = sqlite3_create_function(connection, "instr", 2, flags, NULL, instr, NULL, NULL);
    }
    if (result == SQLITE_OK && !is_taken(context, "replace")) {
        result = sqlite3_create_function(connection, "replace", 3, flags, NULL, replace, NULL, NULL);
    }
    static const char *const names[] = {"ltrim", "rtrim", "trim"};
    for (int index = 0; index < 6 && result == SQLITE_OK; index++) {
        if (is_taken(context, names[index / 2])) continue;
        struct trim *data = sqlite3_malloc(sizeof(struct trim));
        if (data == NULL) return SQLITE_NOMEM;
        *data = (struct trim){(enum side)(index / 2 + 1), is_stopped, context};
        result = sqlite3_create_function_v2(
            connection, names[index / 2], index % 2 + 1, flags, data, trim, NULL, NULL, sqlite3_free);
    }
    return result == SQLITE_OK ? sf_guard_json(connection, is_taken, context) : result;
}
