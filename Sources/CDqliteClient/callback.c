// Transactions whose statements are in a callback, which runs once unless the program has said otherwise (rule 87).
#include "internal.h"

#include <unistd.h>

static int fail_interrupted(dqlite_client *client) {
    return dqlc_fail(&client->error, DQLITE_CLIENT_INTERRUPTED, "interrupted");
}

int dqlc_fail_in_callback(struct dqlc_error *error, const char *action) {
    return dqlc_fail(
        error, DQLITE_CLIENT_MISUSE,
        "a callback cannot %s; return DQLITE_CLIENT_OK to commit, or another value to roll back", action);
}

int dqlc_check_callback(dqlite_client *client, struct dqlc_sql_traits traits) {
    if (traits.may_commit) return dqlc_fail_in_callback(&client->error, "commit");
    if (traits.may_roll_back) {
        dqlite_client_rollback(client);
        return dqlc_fail_in_callback(&client->error, "roll back");
    }
    if (client->callback.only_reads && !traits.only_reads) {
        return dqlc_fail(
            &client->error, DQLITE_CLIENT_MISUSE, "a read-only transaction can run only a single SELECT or VALUES");
    }
    if (dqlc_is_interrupted(client)) return fail_interrupted(client);
    if (!client->transaction.cause.code) return DQLITE_CLIENT_OK;
    dqlc_fail(
        &client->error, DQLITE_CLIENT_TRANSACTION_ENDED, "the transaction has ended with an earlier error: %s",
        client->transaction.cause.message);
    client->error.is_lasting = !dqlc_may_pass(&client->transaction.cause);
    return client->error.code;
}

// Runs the callback, and resets the statements that it has started. Unless the result is DQLITE_CLIENT_OK, the client's
// error describes it.
static int call(dqlite_client *client, dqlite_client_callback *callback, void *context) {
    int depth = ++client->callback.depth;
    client->error.code = DQLITE_CLIENT_OK;
    int value = callback(client, context);
    if (value != DQLITE_CLIENT_OK && value != client->error.code) {
        dqlc_fail(&client->error, value, "the callback has returned %d", value);
    }
    for (dqlite_client_stmt *stmt = client->readers, *next; stmt; stmt = next) {
        next = stmt->next_reader;
        if (stmt->depth != depth) continue;
        // A write can still fail after its first row.
        if (value == DQLITE_CLIENT_OK) {
            value = dqlite_client_reset(stmt);
        } else {
            dqlc_reset_quietly(stmt);
        }
    }
    client->callback.depth--;
    return value;
}

static int control(dqlite_client *client, const char *sql) {
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    return dqlc_execute(client, sql, (struct dqlc_sql_traits){.only_reads = true});
}

static int run_in_savepoint(dqlite_client *client, dqlite_client_callback *callback, void *context) {
    int status = control(client, "SAVEPOINT \"dqlite write\"");
    if (status != DQLITE_CLIENT_OK) return status;
    int value = call(client, callback, context);
    struct dqlc_error error = client->error;
    status =
        control(client, value ? "ROLLBACK TO \"dqlite write\"; RELEASE \"dqlite write\"" : "RELEASE \"dqlite write\"");
    // The outer callback may go on after the error, and must not commit changes that it takes for undone.
    if (status != DQLITE_CLIENT_OK && !client->transaction.cause.code) client->transaction.cause = client->error;
    if (value == DQLITE_CLIENT_OK) return status;
    client->error = error;
    client->error.outcome = DQLITE_CLIENT_NOT_COMMITTED;
    return value;
}

static int run_nested(dqlite_client *client, bool writes, dqlite_client_callback *callback, void *context) {
    bool only_reads = client->callback.only_reads;
    if (writes && only_reads) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a read-only transaction cannot contain a write");
    }
    if (writes) return run_in_savepoint(client, callback, context);
    client->callback.only_reads = true;
    int value = call(client, callback, context);
    client->callback.only_reads = only_reads;
    return value;
}

static int commit(dqlite_client *client) {
    int status = dqlc_enter(client);
    // An interrupt would leave the outcome unknown.
    client->call.ignores_interrupts = true;
    return status == DQLITE_CLIENT_OK ? dqlc_commit(client) : status;
}

// Rolls back, and waits until the transactions whose rows the callback may have seen are committed (rule 6). If they
// are, this leaves the client's error unchanged.
static int roll_back_and_confirm(dqlite_client *client) {
    enum { NO_TRANSACTION = 1 };
    struct dqlc_error error = client->error;
    int status = dqlc_enter(client);
    struct dqlc_sql_traits traits = {.only_reads = true, .confirms = true};
    if (status == DQLITE_CLIENT_OK) status = dqlc_execute(client, "ROLLBACK", traits);
    // If SQLite has already rolled back, its error waits in the same way.
    if (status != DQLITE_CLIENT_OK && client->error.sqlite_code != NO_TRANSACTION) return status;
    client->error = error;
    dqlc_end_transaction(client);
    return DQLITE_CLIENT_OK;
}

// Ends the transaction of a callback that has returned `value`, or leaves its rollback to the caller. Sets `*is_final`
// if the result is the callback's own, which no further run may replace.
static int conclude(dqlite_client *client, bool writes, int value, bool *is_final) {
    if (dqlc_is_interrupted(client)) return fail_interrupted(client);
    struct dqlc_error cause = client->transaction.cause;
    // After a failover, the callback's error may be only a consequence. Without a connection, the leader cannot confirm
    // it. And a callback that has ignored the end of its transaction has not succeeded.
    if (cause.code && (dqlc_may_pass(&cause) || (writes && !client->link))) {
        client->error = cause;
        return cause.code;
    }
    if (cause.code && value == DQLITE_CLIENT_OK) {
        client->error = cause;
        value = cause.code;
    }
    if (writes && value == DQLITE_CLIENT_OK) return commit(client);
    int status = writes ? roll_back_and_confirm(client) : DQLITE_CLIENT_OK;
    if (status != DQLITE_CLIENT_OK) return status;
    *is_final = true;
    client->error.outcome = DQLITE_CLIENT_NOT_COMMITTED;
    return value;
}

static int
run_once(dqlite_client *client, bool writes, dqlite_client_callback *callback, void *context, bool *is_final) {
    int read_mode =
        !client->optimistic && dqlc_tie_to_session(client) ? DQLITE_CLIENT_DEFERRED : DQLITE_CLIENT_READ_ONLY;
    int status = dqlc_begin(client, writes ? DQLITE_CLIENT_EARLY_RESPONSES : read_mode);
    if (status != DQLITE_CLIENT_OK) return status;
    pid_t process = client->process;
    client->callback.only_reads = !writes;
    client->callback.has_started = true;
    int value = call(client, callback, context);
    if (getpid() == process) {
        status = conclude(client, writes, value, is_final);
    } else {
        status =
            dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "the transaction continues only in the parent process");
        client->error.outcome = DQLITE_CLIENT_OUTCOME_UNKNOWN;
    }
    if (!client->transaction.session) return status;
    // A client that is interrupted or has lost its leader should not wait for long.
    dqlc_roll_back(client, dqlc_now() + dqlc_patience(client, DQLITE_CLIENT_PROBE_TIMEOUT_MS));
    return status;
}

static int repeat(dqlite_client *client, bool writes, dqlite_client_callback *callback, void *context) {
    int64_t deadline = client->call.deadline, backoff = 0;
    for (;;) {
        bool is_final = false;
        int status = run_once(client, writes, callback, context, &is_final);
        if (status == DQLITE_CLIENT_OK || is_final || !dqlite_client_error_is_temporary(client)) return status;
        dqlc_restore_counts(client);
        if (client->gives_up_if_locked && client->error.sqlite_code == DQLC_BUSY) return status;
        if (client->callback.has_started && !client->callback.is_repeatable) {
            dqlc_add_advice(&client->error, "; nothing was stored, and the callback is not repeatable");
            return status;
        }
        // The next run would begin with a setting that this one has made in its middle.
        if (client->callback.has_changed_setting) {
            dqlc_add_advice(&client->error, "; nothing was stored, and the callback has changed a setting");
            return status;
        }
        client->call = (struct dqlc_call){.deadline = deadline};
        if (!dqlc_back_off(client, &backoff)) return dqlc_give_up(client);
    }
}

int dqlc_transact(
    dqlite_client *client, bool writes, bool is_repeatable, dqlite_client_callback *callback, void *context) {
    if (client->callback.depth > 0) {
        // The outer callback may still return the code of an earlier error.
        struct dqlc_error earlier = client->error;
        int value = run_nested(client, writes, callback, context);
        if (value == DQLITE_CLIENT_OK) client->error = earlier;
        return value;
    }
    if (client->transaction.session) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a transaction is open; commit it or roll it back");
    }
    if (writes && client->local_lag >= 0) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "a client for local reads cannot write");
    }
    int status = dqlc_enter(client);
    if (status != DQLITE_CLIENT_OK) return status;
    client->callback = (struct dqlc_callback){.is_active = true, .is_repeatable = is_repeatable};
    status = repeat(client, writes, callback, context);
    client->callback = (struct dqlc_callback){0};
    return status;
}

int dqlite_client_write(dqlite_client *client, dqlite_client_callback *callback, void *context) {
    return dqlc_transact(client, true, false, callback, context);
}

int dqlite_client_write_repeatable(dqlite_client *client, dqlite_client_callback *callback, void *context) {
    return dqlc_transact(client, true, true, callback, context);
}

int dqlite_client_read(dqlite_client *client, dqlite_client_callback *callback, void *context) {
    return dqlc_transact(client, false, false, callback, context);
}

int dqlite_client_read_repeatable(dqlite_client *client, dqlite_client_callback *callback, void *context) {
    return dqlc_transact(client, false, true, callback, context);
}
