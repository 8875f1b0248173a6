// The PRAGMAs that a session with a setup has got since then, and that a new session gets too (rule 74).
//
// The node decides which PRAGMAs are settings, because only those raise the version of the session.
#include "internal.h"

enum { MAXIMUM_SIZE = 64 << 10 };

// Returns the PRAGMA with this text, or NULL. One with the same name is not enough, because SQLite ignores some values.
static char *find(char *pragmas, const char *text, size_t size) {
    while (pragmas && *pragmas) {
        size_t length = (size_t)(dqlc_sql_skip_statement(pragmas) - pragmas);
        if (length == size + 1 && memcmp(pragmas, text, size) == 0) return pragmas;
        pragmas += length;
    }
    return NULL;
}

bool dqlc_keep_pragma(dqlite_client *client, const char *text, size_t size) {
    char *pragmas = client->renewal.pragmas, *equal = find(pragmas, text, size);
    if (equal && !equal[size + 1]) return true;
    if (equal) memmove(equal, equal + size + 1, strlen(equal + size + 1) + 1);
    if (client->callback.is_active) client->callback.has_changed_setting = true;
    size_t start = pragmas ? strlen(pragmas) : 0;
    if (start + size >= MAXIMUM_SIZE || !(pragmas = realloc(pragmas, start + size + sizeof ";"))) return false;
    memcpy(pragmas + start, text, size);
    strcpy(pragmas + start + size, ";");
    client->renewal.pragmas = pragmas;
    return true;
}

// A program may turn a check off for a few statements, and on again in its cleanup. If a failover keeps it from doing
// that, a new session must not run without the check for good.
int dqlc_note_missed_pragmas(dqlite_client *client, const char *sql, int status) {
    if (status == DQLITE_CLIENT_OK || !client->renewal.pragmas) return status;
    bool is_lost = dqlc_has_left_session(client) || status == DQLITE_CLIENT_TRANSACTION_ENDED;
    if (is_lost && dqlc_sql_overrides(sql, client->renewal.pragmas)) client->renewal.holds_more = true;
    return status;
}

void dqlc_forget_pragmas(dqlite_client *client) {
    free(client->renewal.pragmas);
    client->renewal.pragmas = NULL;
}
