// The settings and TEMP objects of the client's session, as the node reports them (rule 74).
#include "internal.h"

static const struct dqlc_setting *find(const struct dqlc_contents *contents, const char *name) {
    for (size_t index = 0; index < contents->count; index++) {
        if (strcmp(contents->settings[index].name, name) == 0) return &contents->settings[index];
    }
    return NULL;
}

static bool has(const struct dqlc_contents *contents, const struct dqlc_setting *setting) {
    const struct dqlc_setting *found = find(contents, setting->name);
    return found && found->value == setting->value;
}

static bool includes(const struct dqlc_contents *whole, const struct dqlc_contents *part) {
    for (size_t index = 0; index < part->count; index++) {
        if (!part->settings[index].is_hint && !has(whole, &part->settings[index])) return false;
    }
    return true;
}

// Compares all settings but the hints.
static bool has_same_settings(const struct dqlc_contents *first, const struct dqlc_contents *second) {
    return includes(first, second) && includes(second, first);
}

// A dump changes these two, and no query depends on them.
static bool is_of_dumps(const char *name) {
    return strcmp(name, "foreign_keys") == 0 || strcmp(name, "writable_schema") == 0;
}

static void take_report(dqlite_client *client, const Dqlite__SessionContents *report) {
    struct dqlc_renewal *renewal = &client->renewal;
    struct dqlc_contents contents = {
        .temporary_version = report->temporary_version, .is_changing_temporary = report->is_changing_temporary};
    for (size_t index = 0; index < report->n_settings; index++) {
        const Dqlite__SessionSetting *reported = report->settings[index];
        if (contents.count == DQLC_MAXIMUM_SETTINGS || strlen(reported->name) >= sizeof contents.settings->name) {
            contents.is_unknown = true;
        } else if (is_of_dumps(reported->name) && !client->options[DQLITE_CLIENT_SESSION]) {
            renewal->needs_keys = true;
        } else {
            struct dqlc_setting *setting = &contents.settings[contents.count++];
            *setting = (struct dqlc_setting){.value = reported->value, .is_hint = reported->is_hint};
            strcpy(setting->name, reported->name);
        }
    }
    if (client->callback.depth > 0 && !has_same_settings(&contents, &renewal->contents)) {
        client->callback.has_changed_setting = true;
    }
    if (has_same_settings(&contents, &renewal->of_setup)) renewal->misses_cleanup = false;
    renewal->contents = contents;
}

void dqlc_note_session(dqlite_client *client, const Dqlite__SessionState *state) {
    struct dqlc_renewal *renewal = &client->renewal;
    if (!state) {
        if (client->options[DQLITE_CLIENT_SESSION]) renewal->contents.is_unknown = true;
        return;
    }
    if (state->optional_contents_case || state->version != renewal->state.version) {
        if (!client->call.has_changed_session) renewal->before_attempt = renewal->contents;
        client->call.has_changed_session = true;
        if (state->optional_contents_case) {
            take_report(client, state->contents);
        } else {
            renewal->contents.is_unknown = true;
            renewal->needs_keys = !client->options[DQLITE_CLIENT_SESSION];
        }
    }
    renewal->state.version = state->version;
    renewal->state.last_insert_rowid = state->last_insert_rowid;
    renewal->state.changes = state->changes;
    renewal->state.total_changes = state->total_changes;
}

bool dqlc_holds_more(const dqlite_client *client) {
    const struct dqlc_renewal *renewal = &client->renewal;
    return renewal->contents.is_unknown || renewal->misses_cleanup ||
           renewal->contents.temporary_version != renewal->of_setup.temporary_version;
}

bool dqlc_may_change_results(const dqlite_client *client) {
    const struct dqlc_contents *contents = &client->renewal.contents;
    for (size_t index = 0; index < contents->count; index++) {
        if (!contents->settings[index].is_hint && !is_of_dumps(contents->settings[index].name)) return true;
    }
    return contents->temporary_version != 0 || dqlc_holds_more(client);
}

bool dqlc_has_got_only_settings(const dqlite_client *client) {
    const struct dqlc_renewal *renewal = &client->renewal;
    const struct dqlc_call *call = &client->call;
    return call->has_changed_session && call->has_end && !call->has_committed && !renewal->contents.is_unknown &&
           renewal->contents.temporary_version == renewal->before_attempt.temporary_version;
}

// Returns the SQL of a request, or that of one statement of a batch. Returns NULL after the last one.
static const char *sql_of(const Dqlite__Request *request, size_t index) {
    switch (request->body_case) {
    case DQLITE__REQUEST__BODY_EXEC_SQL:
        return index == 0 ? request->exec_sql->sql : NULL;
    case DQLITE__REQUEST__BODY_QUERY_SQL:
        return index == 0 ? request->query_sql->sql : NULL;
    case DQLITE__REQUEST__BODY_PREPARE:
        return index == 0 ? request->prepare->sql : NULL;
    case DQLITE__REQUEST__BODY_ATOMIC_BATCH:
        return index < request->atomic_batch->n_statements ? request->atomic_batch->statements[index]->sql : NULL;
    case DQLITE__REQUEST__BODY_OPTIMISTIC_BATCH:
        return index < request->optimistic_batch->n_statements ? request->optimistic_batch->statements[index]->sql
                                                               : NULL;
    default:
        return NULL;
    }
}

void dqlc_note_lost_report(dqlite_client *client, const Dqlite__Request *request) {
    struct dqlc_contents *contents = &client->renewal.contents;
    if (contents->is_changing_temporary) contents->is_unknown = true;
    // The library's own COMMIT changes nothing else.
    if (client->call.ends_transaction) return;
    dqlc_note_session(client, NULL);
    // The program may continue as if the call had succeeded. Without the node's report, only the SQL can tell.
    const char *sql;
    for (size_t index = 0; !contents->is_unknown && (sql = sql_of(request, index)); index++) {
        contents->is_unknown = dqlc_sql_may_leave_state(sql);
    }
}

static bool is_cleanup(const char *sql, const struct dqlc_contents *now, const struct dqlc_contents *of_setup) {
    for (size_t index = 0; index < now->count; index++) {
        const struct dqlc_setting *setting = &now->settings[index];
        if (!setting->is_hint && !has(of_setup, setting) && dqlc_sql_changes(sql, setting->name, setting->value))
            return true;
    }
    // The program has turned these back to their defaults.
    for (size_t index = 0; index < of_setup->count; index++) {
        const struct dqlc_setting *setting = &of_setup->settings[index];
        if (!setting->is_hint && !find(now, setting->name) && dqlc_sql_changes(sql, setting->name, !setting->value))
            return true;
    }
    return false;
}

// A program may turn a check off for a few statements, and on again in its cleanup. If a failover keeps it from doing
// that, a new session must not run without the check for good.
void dqlc_note_missed_request(dqlite_client *client, const Dqlite__Request *request) {
    struct dqlc_renewal *renewal = &client->renewal;
    const char *sql;
    for (size_t index = 0; !renewal->misses_cleanup && (sql = sql_of(request, index)); index++) {
        renewal->misses_cleanup = is_cleanup(sql, &renewal->contents, &renewal->of_setup);
    }
}

void dqlc_note_unsent_sql(dqlite_client *client, const char *sql) {
    struct dqlc_renewal *renewal = &client->renewal;
    if (!dqlc_has_left_session(client) && client->error.code != DQLITE_CLIENT_TRANSACTION_ENDED) return;
    if (is_cleanup(sql, &renewal->contents, &renewal->of_setup)) renewal->misses_cleanup = true;
}

int dqlc_resume(dqlite_client *client, Dqlite__SessionState state, const struct dqlc_contents *contents) {
    Dqlite__SessionSetting settings[DQLC_MAXIMUM_SETTINGS], *pointers[DQLC_MAXIMUM_SETTINGS];
    Dqlite__SessionContents message = DQLITE__SESSION_CONTENTS__INIT;
    if (contents) {
        for (size_t index = 0; index < contents->count; index++) {
            settings[index] = (Dqlite__SessionSetting)DQLITE__SESSION_SETTING__INIT;
            settings[index].name = (char *)contents->settings[index].name;
            settings[index].value = contents->settings[index].value;
            pointers[index] = &settings[index];
        }
        message.n_settings = contents->count;
        message.settings = pointers;
        state.optional_contents_case = DQLITE__SESSION_STATE__OPTIONAL_CONTENTS_CONTENTS;
        state.contents = &message;
    }
    Dqlite__ResumeSessionRequest body = DQLITE__RESUME_SESSION_REQUEST__INIT;
    body.state = &state;
    Dqlite__Request request = DQLITE__REQUEST__INIT;
    request.session_id = client->session;
    request.body_case = DQLITE__REQUEST__BODY_RESUME_SESSION;
    request.resume_session = &body;
    int status = dqlc_run_first(client, &request, DQLITE__RESPONSE__BODY_EMPTY);
    if (status == DQLITE_CLIENT_OK) client->renewal.needs_counts = false;
    return status;
}
