// The last rowid and the counts of changes.
//
// A statement can store them, so an attempt that is lost must not leave its own for the next one (rule 74).
#include "internal.h"

void dqlc_note_changes(dqlite_client *client, int64_t changes, int64_t last_insert_rowid) {
    client->changes = changes;
    client->last_insert_rowid = last_insert_rowid;
}

int64_t dqlite_client_changes(const dqlite_client *client) {
    return client->changes;
}

int64_t dqlite_client_last_insert_rowid(const dqlite_client *client) {
    return client->last_insert_rowid;
}

struct dqlc_counts dqlc_current_counts(const dqlite_client *client) {
    return (struct dqlc_counts){client->changes, client->last_insert_rowid, client->renewal.state};
}

void dqlc_set_counts(dqlite_client *client, const struct dqlc_counts *earlier) {
    client->changes = earlier->changes;
    client->last_insert_rowid = earlier->last_insert_rowid;
    Dqlite__SessionState *state = &client->renewal.state;
    if (state->last_insert_rowid != earlier->session.last_insert_rowid || state->changes != earlier->session.changes ||
        state->total_changes != earlier->session.total_changes) {
        client->renewal.needs_counts = true;
    }
    state->last_insert_rowid = earlier->session.last_insert_rowid;
    state->changes = earlier->session.changes;
    state->total_changes = earlier->session.total_changes;
}

void dqlc_save_counts(dqlite_client *client) {
    client->earlier_counts = dqlc_current_counts(client);
}

void dqlc_restore_counts(dqlite_client *client) {
    dqlc_set_counts(client, &client->earlier_counts);
}
