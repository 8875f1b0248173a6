// Errors, and what they mean for the caller.
#include "internal.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>

// See "Failures" in docs/protocol.md.
enum { ABORT = 4, ABORT_ROLLBACK = 516, NOT_LEADER = 10250, LEADERSHIP_LOST = 10506 };

int dqlc_fail(struct dqlc_error *error, int code, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(error->message, sizeof error->message, format, arguments);
    va_end(arguments);
    if (size >= (int)sizeof error->message) {
        // Cut between characters, because other languages reject invalid UTF-8.
        size_t end = sizeof error->message - sizeof "...";
        while (end > 0 && (error->message[end] & 0xc0) == 0x80) end--;
        strcpy(error->message + end, "...");
    }
    error->code = code;
    error->sqlite_code = 0;
    error->outcome = DQLITE_CLIENT_NOT_COMMITTED;
    error->is_mismatch = error->is_overload = error->is_lasting = false;
    error->reason = DQLITE__FAILURE_REASON__FAILURE_REASON_UNSPECIFIED;
    error->failed_statement = 0;
    return code;
}

int dqlc_fail_errno(struct dqlc_error *error, int code, const char *action, int number) {
    char text[128] = "";
#if defined(__GLIBC__) && defined(_GNU_SOURCE)
    const char *reason = strerror_r(number, text, sizeof text);
#else
    const char *reason = strerror_r(number, text, sizeof text) == 0 ? text : "unknown error";
#endif
    return dqlc_fail(error, code, "%s: %s", action, reason);
}

int dqlc_fail_memory(struct dqlc_error *error) {
    return dqlc_fail(error, DQLITE_CLIENT_NO_RESOURCES, "out of memory");
}

void dqlc_add_advice(struct dqlc_error *error, const char *advice) {
    strncat(error->message, advice, sizeof error->message - strlen(error->message) - 1);
}

int dqlc_fail_remotely(struct dqlc_error *error, const Dqlite__FailureResponse *failure) {
    int code = DQLITE_CLIENT_ERROR;
    if (failure->code == NOT_LEADER || failure->code == LEADERSHIP_LOST || failure->code == ABORT) {
        code = DQLITE_CLIENT_LEADER_CHANGED;
    } else if (failure->code == ABORT_ROLLBACK) {
        code = DQLITE_CLIENT_TRANSACTION_ENDED;
    }
    const char *advice = failure->unknown_request ? "; the node is older than this client, so upgrade it" : "";
    dqlc_fail(error, code, "%s%s", failure->message, advice);
    // A node uses the code 0 for SQL without a statement, but programs expect that 0 means success.
    error->sqlite_code = failure->code == 0 || failure->code > INT_MAX ? 1 : (int)failure->code;
    error->failed_statement = failure->failed_statement;
    error->is_overload = failure->is_overload;
    error->reason = failure->reason;
    switch (failure->outcome) {
    case DQLITE__WRITE_OUTCOME__WRITE_OUTCOME_NOT_COMMITTED:
        break;
    case DQLITE__WRITE_OUTCOME__WRITE_OUTCOME_COMMITTED:
        error->outcome = DQLITE_CLIENT_COMMITTED;
        break;
    default:
        error->outcome = DQLITE_CLIENT_OUTCOME_UNKNOWN;
    }
    return code;
}

bool dqlc_is_about_leader(const struct dqlc_error *error) {
    return error->code == DQLITE_CLIENT_LEADER_CHANGED || error->code == DQLITE_CLIENT_CONNECTION_LOST ||
           error->code == DQLITE_CLIENT_PROTOCOL_ERROR;
}

bool dqlc_may_pass(const struct dqlc_error *error) {
    if (error->is_mismatch || error->is_overload || error->is_lasting) return false;
    return dqlc_is_about_leader(error) || error->code == DQLITE_CLIENT_NO_LEADER ||
           error->code == DQLITE_CLIENT_TRANSACTION_ENDED || (error->sqlite_code & 0xff) == DQLC_BUSY ||
           error->sqlite_code == DQLC_CHANGED_READ;
}

int dqlite_client_error_code(const dqlite_client *client) {
    return client ? client->error.code : DQLITE_CLIENT_NO_RESOURCES;
}

int dqlite_client_error_sqlite_code(const dqlite_client *client) {
    return client ? client->error.sqlite_code : 0;
}

const char *dqlite_client_error_message(const dqlite_client *client) {
    return client ? client->error.message : "out of memory";
}

int dqlite_client_error_outcome(const dqlite_client *client) {
    if (!client) return DQLITE_CLIENT_NOT_COMMITTED;
    // The outcome covers the whole transaction, even if the call has sent nothing.
    bool is_in_doubt = client->transaction.is_in_doubt && client->error.outcome == DQLITE_CLIENT_NOT_COMMITTED;
    return is_in_doubt ? DQLITE_CLIENT_OUTCOME_UNKNOWN : client->error.outcome;
}

int dqlite_client_error_is_overload(const dqlite_client *client) {
    return client && client->error.is_overload && dqlite_client_error_outcome(client) == DQLITE_CLIENT_NOT_COMMITTED;
}

int dqlite_client_error_is_temporary(const dqlite_client *client) {
    return client && dqlite_client_error_outcome(client) == DQLITE_CLIENT_NOT_COMMITTED &&
           dqlc_may_pass(&client->error);
}
