// libdqlite-client: a blocking client for clusters of swift-dqlite nodes.
//
// A client finds the leader of a cluster, sends statements to it, and finds the next leader after a failure.
//
// Results. Unless a function says otherwise, it returns DQLITE_CLIENT_OK or an error code. See "Errors" for details.
//
// Ownership. The library copies the strings and bytes that you pass, so they must be valid only during the call. It
// owns the strings and bytes that it returns, and each function says how long they remain valid. Handles and strings
// must not be NULL unless a function allows it.
//
// Threads. The library has no global state, installs no signal handler, and never raises SIGPIPE. Only one thread may
// use a client and its statements at the same time; dqlite_client_interrupt() is the exception. To look up a host name
// within a deadline, the library starts a short-lived thread. DQLITE_CLIENT_HEARTBEATS needs a thread too.
//
// Processes. In the child of a fork(), a client leaves its connection to the parent, and makes its own. A transaction
// or an unfinished result continues only in the parent. No other thread may be using the client during the fork().
//
// Deadlines. Every call without a callback ends within DQLITE_CLIENT_CALL_TIMEOUT_MS, including all retries. If a
// request is still running then, the client cancels it, and waits up to DQLITE_CLIENT_PROBE_TIMEOUT_MS longer to learn
// its outcome. On a distant link, that wait and DQLITE_CLIENT_LIVENESS_TIMEOUT_MS last at least four round trips.
//
// Retries. If the leader fails, changes, or is busy, the client repeats a statement if it only reads, or if it was
// certainly not committed. If the response to a write or to dqlite_client_commit() is lost, it asks the leader for that
// response. It never repeats a write whose outcome stays unknown, a statement in a lost transaction, a query that
// has returned a row, or a write that the node has refused in an overload. Only functions whose names end in
// _repeatable run a callback again. Each repetition starts from the last rowid and the counts of changes before the
// call. So does the next call after a temporary error, or after the rollback of a transaction that has had one.
//
// Compatibility. The nodes must be of version 0.9.0 or later. All types are opaque. Later versions may add functions,
// options, and error codes.
#ifndef DQLITE_CLIENT_H
#define DQLITE_CLIENT_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define DQLITE_CLIENT_API __attribute__((visibility("default")))
#else
#define DQLITE_CLIENT_API
#endif

// The version of this header.
#define DQLITE_CLIENT_VERSION "0.11.0-dev"
// Returns the version of the library, in the same form.
DQLITE_CLIENT_API const char *dqlite_client_version(void);

// A client of one database in a cluster. It has at most one connection, and runs one statement at a time.
typedef struct dqlite_client dqlite_client;
// A prepared statement with its parameters and its current row.
typedef struct dqlite_client_stmt dqlite_client_stmt;
// Statements that run together, and their results.
typedef struct dqlite_client_batch dqlite_client_batch;
// A list of the members of a cluster.
typedef struct dqlite_client_members dqlite_client_members;

// MARK: Errors

enum {
    DQLITE_CLIENT_OK = 0,
    // SQLite or the node rejected the request. See dqlite_client_error_sqlite_code().
    DQLITE_CLIENT_ERROR = 1,
    // An argument is invalid, or the call is not allowed in this state. The client sent nothing.
    DQLITE_CLIENT_MISUSE = 2,
    // This process is out of memory or file descriptors.
    DQLITE_CLIENT_NO_RESOURCES = 3,
    // The SQL and its parameters, or the unread rows of an earlier statement, exceed 64 MiB. The client sent nothing.
    DQLITE_CLIENT_TOO_BIG = 4,
    // The leader did not finish the request before the deadline. A write that was still waiting for other writers fails
    // with DQLITE_CLIENT_ERROR and SQLITE_BUSY instead.
    DQLITE_CLIENT_TIMEOUT = 5,
    // dqlite_client_interrupt() stopped the call.
    DQLITE_CLIENT_INTERRUPTED = 6,
    // The client found no leader before the deadline.
    DQLITE_CLIENT_NO_LEADER = 7,
    // The node is no longer the leader, or is shutting down.
    DQLITE_CLIENT_LEADER_CHANGED = 8,
    // The connection broke, or the node stopped responding.
    DQLITE_CLIENT_CONNECTION_LOST = 9,
    // The client or the node received bytes that violate the protocol.
    DQLITE_CLIENT_PROTOCOL_ERROR = 10,
    // The transaction has already ended. Call dqlite_client_rollback().
    DQLITE_CLIENT_TRANSACTION_ENDED = 11,
    // The session has ended, and cannot renew itself. Call dqlite_client_reset_session().
    DQLITE_CLIENT_SESSION_LOST = 12,
    // Not errors: the results of dqlite_client_step().
    DQLITE_CLIENT_ROW = 100,
    DQLITE_CLIENT_DONE = 101
};

// The outcome of a call that failed. In a transaction, it is the outcome of the whole transaction so far.
enum {
    // Nothing was committed.
    DQLITE_CLIENT_NOT_COMMITTED = 1,
    // The write was committed, and only a later step failed. Of several statements, at least one was committed.
    DQLITE_CLIENT_COMMITTED = 2,
    // The write may or may not be committed. Check the data before you repeat it. If the transaction is still open, the
    // call may have left changes in it, as INSERT OR FAIL does, and a commit would include them.
    DQLITE_CLIENT_OUTCOME_UNKNOWN = 3
};

// These functions describe the error of the last call on the client or on one of its statements, if that call failed.
// Functions that return no error code leave the error unchanged, so you can roll back and finalize before you read it.
// If `client` is NULL, they describe a lack of memory.

// Returns the code that the call returned.
DQLITE_CLIENT_API int dqlite_client_error_code(const dqlite_client *client);
// Returns the node's code, which is an extended result code of SQLite or one of dqlite's own codes. Returns 0 if the
// error did not come from a node, and 1 (SQLITE_ERROR) where the node sends 0, which it does for empty SQL.
DQLITE_CLIENT_API int dqlite_client_error_sqlite_code(const dqlite_client *client);
// Returns a message of at most 1023 bytes, never NULL. It is valid until the next call that returns an error code, or
// until the client is closed.
DQLITE_CLIENT_API const char *dqlite_client_error_message(const dqlite_client *client);
// Returns the outcome of the write.
DQLITE_CLIENT_API int dqlite_client_error_outcome(const dqlite_client *client);
// Returns 1 if nothing was committed and the statement or transaction may succeed if you run it again, for example
// because the leader failed or another client was writing. Returns 0 otherwise, and in an overload.
DQLITE_CLIENT_API int dqlite_client_error_is_temporary(const dqlite_client *client);
// Returns 1 if the node has refused a write with SQLITE_BUSY because more writes arrive than it can run. Nothing was
// committed. Pass the refusal on, for example as HTTP 503, because repeating the write soon adds to the overload.
DQLITE_CLIENT_API int dqlite_client_error_is_overload(const dqlite_client *client);

// MARK: Clients

// Creates a client. It connects when a call needs the leader, so you can set options first.
//
// `addresses` lists 1 to 64 nodes, separated by commas or whitespace. Each is HOST:PORT, [IPV6]:PORT, or the path of a
// Unix domain socket, which must contain a slash. The client learns the other members from the leader, and a call
// asks again if that list is older than 5 s. The first committed write creates the database.
//
// Even if this function fails, it stores a client in `*client`, which holds the error. Pass it to dqlite_client_close()
// in any case. It is NULL only if there was no memory for it.
DQLITE_CLIENT_API int dqlite_client_open(const char *addresses, const char *database, dqlite_client **client);

// Closes the connection, which rolls back an open transaction, and frees the client. Does nothing if `client` is NULL.
// You must still finalize the client's statements, before or after this call. Afterward, they can no longer run.
DQLITE_CLIENT_API void dqlite_client_close(dqlite_client *client);

// Connects to the leader now, unless the client has a connection. Other calls do this when they need to.
DQLITE_CLIENT_API int dqlite_client_connect(dqlite_client *client);

// Options, with their defaults. Each that ends in _MS is a number of milliseconds from 1 to 2^31 - 1.
enum {
    // The time limit for a call (5000). Each dqlite_client_step() is a call of its own.
    DQLITE_CLIENT_CALL_TIMEOUT_MS = 0,
    // The time limit for connecting to a node, and for asking it for the leader (500). The client asks all nodes
    // concurrently, so a silent node does not delay the search. Each time that a node exceeds the limit, it gets twice
    // as long, up to 5 s.
    DQLITE_CLIENT_PROBE_TIMEOUT_MS = 1,
    // The interval at which the client asks the nodes while there is no leader (50).
    DQLITE_CLIENT_POLL_INTERVAL_MS = 2,
    // The silence during a request after which the client checks the leader, and the time limit for the check (1000).
    DQLITE_CLIENT_LIVENESS_TIMEOUT_MS = 3,
    // The first pause between attempts (50). Pauses double, and each is shortened by up to half at random.
    DQLITE_CLIENT_INITIAL_BACKOFF_MS = 4,
    // The longest pause between attempts (1000).
    DQLITE_CLIENT_MAXIMUM_BACKOFF_MS = 5,
    // The microseconds, from 0 to 1000, for which the client polls for a response before its thread sleeps (100).
    // Waking a thread can take longer than a select on a nearby node. The client polls only if its previous wait took
    // less than 4 times this limit, and lets other threads run meanwhile. It also pauses polling so that attempts
    // without a response take about 1% of the time at most. 0 turns polling off.
    DQLITE_CLIENT_BUSY_POLL_US = 6,
    // 1 sends heartbeats during later transactions, from a thread of the client (0). If the process freezes, it then
    // loses the write lock after 3 s instead of 60 s.
    DQLITE_CLIENT_HEARTBEATS = 7,
    // 1 asks for the types that dqlite_client_column_decltype() returns (0). This makes short queries slower.
    DQLITE_CLIENT_DECLARED_TYPES = 8,
    // Has no effect, because binds are always strict.
    DQLITE_CLIENT_STRICT_BINDS = 9,
    // 1 lets SQL control transactions and foreign keys (0); see "Sessions". dqlite_client_set_session_setup() sets it.
    DQLITE_CLIENT_SESSION = 10
};

// Sets an option for all later calls.
DQLITE_CLIENT_API int dqlite_client_set_option(dqlite_client *client, int option, int64_t value);

// Stops the call that is running, or the query whose rows are being read. It fails with DQLITE_CLIENT_INTERRUPTED,
// unless it finishes first, as a query has whose rows have all arrived. Between two calls, this function affects only a
// dqlite_client_await_change() that follows. Any thread and any signal handler may call it, but
// not during or after dqlite_client_close().
DQLITE_CLIENT_API void dqlite_client_interrupt(dqlite_client *client);

// Returns 0 to let the call continue, or another value for the effect of dqlite_client_interrupt(). It must not use the
// client.
typedef int dqlite_client_interrupt_hook(void *context);
// Sets a hook that runs on the calling thread while a call waits: after each signal, and every 100 ms. A binding can
// run the signal handlers of its language there, so that Ctrl-C stops a call. Heartbeats continue while it runs. If
// `hook` is NULL, there is none.
DQLITE_CLIENT_API void
dqlite_client_set_interrupt_hook(dqlite_client *client, dqlite_client_interrupt_hook *hook, void *context);

// MARK: Sessions
//
// A client runs its calls in one session on the leader, so PRAGMA settings and TEMP objects last from call to call. The
// session ends with its connection: when the leader changes, after a lost response, and in the child of a fork().
//
// The node reports what the session holds. Unless that includes TEMP objects, the session renews itself: the client
// replaces one that has ended, and carries over its settings, and the results of last_insert_rowid(), changes(), and
// total_changes(). Otherwise, all statements fail with DQLITE_CLIENT_SESSION_LOST until you call
// dqlite_client_reset_session(). That error has an outcome, and is not temporary. Objects that you have dropped, or
// whose transaction has not committed, do not count. For lasting ones, call dqlite_client_set_session_setup().
//
// Two failures prevent a renewal too. One is a call that fails in a failover, if it would have changed a setting again
// that you have changed before, because that may have been your cleanup. The other is a call that may have committed,
// but gets neither its response nor its receipt, if it may have changed a setting or a TEMP object.
//
// While the session has a TEMP object or a setting, it excludes local reads and the mode DQLITE_CLIENT_READ_ONLY.
// Settings for speed and waiting exclude nothing, and are never a cleanup. These are busy_timeout, cache_size,
// automatic_index, and analysis_limit. A new session does not get defer_foreign_keys.
//
// The result of PRAGMA data_version changes with each new session, so that you miss no commit. In a batch, that PRAGMA
// counts like a TEMP object that you cannot drop. So do the table pragma_data_version, and values that a PRAGMA sets
// for the database "temp".
//
// By default, two things end with the call that has begun them outside a transaction. One is a transaction of its SQL,
// which is rolled back. The other is PRAGMA foreign_keys = OFF, and with it PRAGMA writable_schema = ON. A call fails
// if it leaves a transaction open, or if it turns foreign keys off and has only PRAGMAs.
//
// With DQLITE_CLIENT_SESSION, a client behaves like one connection of SQLite instead. PRAGMA foreign_keys lasts, and
// PRAGMA busy_timeout limits the wait for the write lock. SQL can begin and end transactions, and
// dqlite_client_transaction_state() follows it. The client asks for the lost response of any statement that commits. If
// an error ends the transaction of an earlier call, all statements fail until you call dqlite_client_rollback(). The
// option excludes local reads and DQLITE_CLIENT_READ_ONLY, and the session then renews itself only if it has a setup.
//
// A call outside a transaction that times out, is interrupted, or fails with SQLITE_BUSY leaves none open. The rollback
// can take another DQLITE_CLIENT_PROBE_TIMEOUT_MS. After other errors, a script with BEGIN keeps its transaction if
// DQLITE_CLIENT_SESSION is set, as in SQLite.

// Sets DQLITE_CLIENT_SESSION, and gives the client a new session that renews itself. Use this in bindings for other
// languages. `setup` is SQL that runs before the first statement of the new session and of each later one, such as
// "PRAGMA recursive_triggers = ON", or "". It must be safe to repeat, and must leave no transaction open. If it fails,
// so does the call that has needed it.
//
// A new session also gets the settings of later PRAGMAs. The TEMP objects of the setup allow a renewal only until you
// commit a change of any TEMP object or its rows. Each statement outside of a transaction prevents a renewal if the
// client gets neither its response nor its receipt.
DQLITE_CLIENT_API int dqlite_client_set_session_setup(dqlite_client *client, const char *setup);

// Rolls back an open transaction, and replaces the session with one that has only its setup, if there is one. Run your
// other PRAGMAs again afterward. Prepared statements remain usable.
DQLITE_CLIENT_API int dqlite_client_reset_session(dqlite_client *client);

// MARK: Statements

// Runs one or more statements without parameters, and discards their rows. The first error ends the call, and the
// statements before it keep their effect. SQL with a parameter fails with DQLITE_CLIENT_MISUSE.
//
// Outside a transaction, a script can have its own transactions, and can turn foreign keys off; see "Sessions".
DQLITE_CLIENT_API int dqlite_client_exec(dqlite_client *client, const char *sql);

// Lets the leader check one statement, and stores it in `*stmt`, or NULL if the call fails. The statement remains
// usable when the leader changes, both inside and outside of transactions. Free it with dqlite_client_finalize().
DQLITE_CLIENT_API int dqlite_client_prepare(dqlite_client *client, const char *sql, dqlite_client_stmt **stmt);

// Resets and frees a statement. Does nothing if `stmt` is NULL.
DQLITE_CLIENT_API void dqlite_client_finalize(dqlite_client_stmt *stmt);

// Returns the largest index of a parameter.
DQLITE_CLIENT_API int dqlite_client_parameter_count(const dqlite_client_stmt *stmt);

// Returns the index of a parameter with a name such as ":id", "@id", "$id", or "?2", or 0 if there is none.
DQLITE_CLIENT_API int dqlite_client_parameter_index(const dqlite_client_stmt *stmt, const char *name);
// Returns the name of a parameter, or NULL if it has none. The name is valid until the statement is finalized.
DQLITE_CLIENT_API const char *dqlite_client_parameter_name(const dqlite_client_stmt *stmt, int index);

// These functions set a parameter for all later runs of the statement. The first parameter has the index 1. Unlike in
// SQLite, a statement runs only if all of its parameters are set. As in SQLite, they fail with DQLITE_CLIENT_MISUSE
// while its rows are being read, so call dqlite_client_reset() first.
DQLITE_CLIENT_API int dqlite_client_bind_null(dqlite_client_stmt *stmt, int index);
DQLITE_CLIENT_API int dqlite_client_bind_int64(dqlite_client_stmt *stmt, int index, int64_t value);
DQLITE_CLIENT_API int dqlite_client_bind_double(dqlite_client_stmt *stmt, int index, double value);
// `size` is in bytes, and the text may contain NUL. If `size` is negative, the text ends at the first NUL. If `text` is
// NULL, the parameter is NULL.
DQLITE_CLIENT_API int dqlite_client_bind_text(dqlite_client_stmt *stmt, int index, const char *text, int64_t size);
// If `size` is 0, the parameter is an empty BLOB, and `bytes` may be NULL.
DQLITE_CLIENT_API int dqlite_client_bind_blob(dqlite_client_stmt *stmt, int index, const void *bytes, int64_t size);
// Makes all parameters unset.
DQLITE_CLIENT_API void dqlite_client_clear_bindings(dqlite_client_stmt *stmt);

// Runs a statement, and discards its rows.
DQLITE_CLIENT_API int dqlite_client_execute(dqlite_client_stmt *stmt);

// Return the results of sqlite3_changes() and sqlite3_last_insert_rowid() for the last successful dqlite_client_exec()
// or dqlite_client_execute(), or for the last INSERT, UPDATE, or DELETE that dqlite_client_step() has run. With
// RETURNING, they return -1 and 0 until its last row has arrived.
DQLITE_CLIENT_API int64_t dqlite_client_changes(const dqlite_client *client);
DQLITE_CLIENT_API int64_t dqlite_client_last_insert_rowid(const dqlite_client *client);

// MARK: Rows

// Runs a statement or moves to its next row. Returns DQLITE_CLIENT_ROW, DQLITE_CLIENT_DONE, or an error code. After
// anything but DQLITE_CLIENT_ROW, the next call runs the statement again. If a failover ends the rows of a SELECT, the
// error is temporary.
//
// The node sends at most 256 KiB ahead, or one row if that is larger, so a result of any length needs constant memory.
// You can run other statements while you read. The client then first receives the unread rows, and keeps them in up to
// 64 MiB of memory for each statement, of which each value takes about 100 bytes beside its content. If they need
// more, the other call fails with DQLITE_CLIENT_TOO_BIG.
DQLITE_CLIENT_API int dqlite_client_step(dqlite_client_stmt *stmt);

// Discards the remaining rows, if there are any. Cancels a statement that only reads, and lets a write finish.
DQLITE_CLIENT_API int dqlite_client_reset(dqlite_client_stmt *stmt);

// Returns the number of columns. The first column has the index 0. As in SQLite, a statement has its columns as soon as
// it is prepared, and each run renews them, because the schema may have changed.
DQLITE_CLIENT_API int dqlite_client_column_count(const dqlite_client_stmt *stmt);
// Returns the name of a column, or NULL if there is no such column. The name is valid until the statement runs again or
// is finalized.
DQLITE_CLIENT_API const char *dqlite_client_column_name(const dqlite_client_stmt *stmt, int column);
// Returns the declared type of a column, which is valid as long as its name. Returns NULL if the column has none, as
// for an expression, or if the statement ran without DQLITE_CLIENT_DECLARED_TYPES.
DQLITE_CLIENT_API const char *dqlite_client_column_decltype(const dqlite_client_stmt *stmt, int column);

// The types of values, with the same numbers as in SQLite.
enum {
    DQLITE_CLIENT_INTEGER = 1,
    DQLITE_CLIENT_FLOAT = 2,
    DQLITE_CLIENT_TEXT = 3,
    DQLITE_CLIENT_BLOB = 4,
    DQLITE_CLIENT_NULL = 5
};

// These functions read a value of the current row. If there is no such row or column, the value is NULL. They convert
// between types like sqlite3_column_*(), in every locale. The type of the value stays the same.
DQLITE_CLIENT_API int dqlite_client_column_type(const dqlite_client_stmt *stmt, int column);
// Return a number. Text counts as far as it begins with one, and NULL is 0. Integers are truncated and clamped.
DQLITE_CLIENT_API int64_t dqlite_client_column_int64(const dqlite_client_stmt *stmt, int column);
DQLITE_CLIENT_API double dqlite_client_column_double(const dqlite_client_stmt *stmt, int column);
// Return the bytes of a TEXT or BLOB, or the text of a number, followed by a NUL. A FLOAT gets 15 significant digits,
// or 17 if its value needs them. Return NULL for NULL, or if there is no memory for the text of a number. The bytes are
// valid until the next dqlite_client_step(), dqlite_client_reset(), or dqlite_client_finalize() of this statement.
DQLITE_CLIENT_API const char *dqlite_client_column_text(const dqlite_client_stmt *stmt, int column);
DQLITE_CLIENT_API const void *dqlite_client_column_blob(const dqlite_client_stmt *stmt, int column);
// Returns the number of these bytes, without the added NUL.
DQLITE_CLIENT_API int64_t dqlite_client_column_size(const dqlite_client_stmt *stmt, int column);

// MARK: Transactions

// The statements of a transaction. Returns DQLITE_CLIENT_OK to commit it. Any other value rolls it back: return the
// code of a call that has failed, or a negative number for an error of your own.
//
// Store its results in `context`, and use them only after the transaction has returned. It must not begin or end a
// transaction, replace the session, close the client, or leave with longjmp() or an exception.
typedef int dqlite_client_callback(dqlite_client *client, void *context);

// Takes the write lock, runs `callback` at most once, and commits. If the transaction is lost meanwhile, for example
// because the leader crashes, this function fails with a temporary error and stores nothing, whatever the callback has
// returned. If the response to the commit is lost, it asks the leader for that. It reports an overload at once.
//
// Returns DQLITE_CLIENT_OK, the value with which the callback has rolled back, or an error code. Concurrent writes use
// group commit, so the callback can see rows that are not committed yet. You get its value only after the leader has
// confirmed those. The functions dqlite_client_error_*() describe every failure, with the outcome of the transaction.
//
// DQLITE_CLIENT_CALL_TIMEOUT_MS limits the time in which a run can begin, including the wait for the lock. It applies
// separately to each statement, and to the commit. After dqlite_client_interrupt(), all further statements fail, and
// the transaction rolls back unless its commit has begun.
//
// Each run ends with a reset of the statements that it has started. A statement whose rows you were reading before
// this call continues.
//
// Inside the callback of another write, this function runs `callback` once, in a savepoint.
DQLITE_CLIENT_API int dqlite_client_write(dqlite_client *client, dqlite_client_callback *callback, void *context);

// Runs `callback` like dqlite_client_write(), but takes no lock. All its queries see one snapshot. It can run only a
// SELECT or VALUES, with dqlite_client_step(). Inside another callback, it runs once, in that transaction.
DQLITE_CLIENT_API int dqlite_client_read(dqlite_client *client, dqlite_client_callback *callback, void *context);

// These functions run `callback` again if its transaction is lost, and never commit twice. You promise that it can
// start over: it has no effect outside the database, takes nothing from a stream or a queue, and overwrites its results
// in each run. It cannot step a statement that has started before the call. If it has changed a setting with a PRAGMA,
// it does not run again. Inside another callback, only the outermost call decides about repetitions.
DQLITE_CLIENT_API int
dqlite_client_write_repeatable(dqlite_client *client, dqlite_client_callback *callback, void *context);
DQLITE_CLIENT_API int
dqlite_client_read_repeatable(dqlite_client *client, dqlite_client_callback *callback, void *context);

// MARK: Transactions without a callback
//
// The client cannot repeat such a transaction. If a call fails, call dqlite_client_rollback(). If the error is
// temporary, you can then begin again.

enum {
    // Acquires the write lock first. Use this for transactions that write.
    DQLITE_CLIENT_IMMEDIATE = 0,
    // Acquires the write lock with the first write, which fails if the result of an earlier query has changed.
    DQLITE_CLIENT_DEFERRED = 1,
    // Lets all queries read one snapshot, and holds up no writer. Only dqlite_client_step() can run statements, and
    // only a SELECT or VALUES.
    DQLITE_CLIENT_READ_ONLY = 2,
    // Like DQLITE_CLIENT_IMMEDIATE, but concurrent transactions share their syncs and round trips between the nodes.
    // Rows and errors can depend on other transactions that are not committed yet, and that a failover can discard. Act
    // on them only after dqlite_client_commit() has succeeded, or dqlite_client_exec() with "ROLLBACK".
    DQLITE_CLIENT_EARLY_RESPONSES = 3
};

// Begins a transaction. All statements belong to it until you call dqlite_client_commit() or dqlite_client_rollback().
// If it ends earlier, for example because the leader fails, they fail instead of being committed separately. They may
// use savepoints. COMMIT or ROLLBACK at the end of a call ends it too. PRAGMA foreign_keys = OFF lasts until its end.
DQLITE_CLIENT_API int dqlite_client_begin(dqlite_client *client, int mode);

// Commits the transaction. The transaction has ended afterward, unless the call is a misuse or cannot receive the
// unread rows of a statement. If the call fails, the outcome says whether it was committed, and the transaction's
// statements are reset. With DQLITE_CLIENT_SESSION, a failure leaves the transaction in place instead, as in SQLite, so
// commit again or roll back. If the transaction is lost and may be committed, no error says "not committed" until you
// call dqlite_client_rollback() or reset the session.
DQLITE_CLIENT_API int dqlite_client_commit(dqlite_client *client);

// Rolls back the transaction. If the node does not confirm the rollback, the client closes the connection, which has
// the same effect. Does nothing outside a transaction.
//
// By default, this first resets the transaction's statements whose rows are being read. With DQLITE_CLIENT_SESSION, it
// resets only writes. If the transaction may hold the write lock, it also cancels a query that is still running. A
// query continues with the rows that have arrived, unless the transaction had written before it. Where rows are
// missing, a step fails with DQLITE_CLIENT_TRANSACTION_ENDED. A bind or dqlite_client_execute() resets the query. Reset
// your queries before ROLLBACK TO or a script with ROLLBACK, because they would keep the rows that they had at their
// start.
//
// If the transaction was lost or had a temporary error, a step in the next one starts the query again. Otherwise, such
// a step continues, as in SQLite.
DQLITE_CLIENT_API void dqlite_client_rollback(dqlite_client *client);

// The states of a transaction.
enum {
    // No transaction has begun, or the program has ended it.
    DQLITE_CLIENT_NO_TRANSACTION = 0,
    DQLITE_CLIENT_TRANSACTION_OPEN = 1,
    // The node has rolled back the transaction, or its connection is lost. Call dqlite_client_rollback().
    DQLITE_CLIENT_TRANSACTION_LOST = 2
};

// Returns the state as of the last call. This function does not ask the node.
DQLITE_CLIENT_API int dqlite_client_transaction_state(const dqlite_client *client);

// MARK: Batches
//
// A batch runs up to 10,000 statements in one round trip, all or nothing. The client repeats it, and asks for its lost
// results, as for a single write. If all its statements only read, it also starts again in the middle of its results.
// In a transaction, it runs in a savepoint. The first statement has the index 0. You prepare the statements first, so
// they cannot use a table that the batch creates.

enum {
    // For dqlite_client_batch_add(): the statement may change any number of rows.
    DQLITE_CLIENT_ANY_CHANGES = -1,
    // The result of dqlite_client_error_sqlite_code() if a statement has changed another number of rows.
    DQLITE_CLIENT_UNEXPECTED_CHANGES = 1043
};

// Stores an empty batch in `*batch`, or NULL if the call fails. Free it before or after you close the client.
DQLITE_CLIENT_API int dqlite_client_batch_new(dqlite_client *client, dqlite_client_batch **batch);
// Frees a batch and its results. Does nothing if `batch` is NULL.
DQLITE_CLIENT_API void dqlite_client_batch_free(dqlite_client_batch *batch);
// Removes all statements and results.
DQLITE_CLIENT_API void dqlite_client_batch_clear(dqlite_client_batch *batch);

// Adds a copy of a statement with its current parameters. The batch fails unless the statement itself inserts, updates,
// or deletes exactly `required_changes` rows.
DQLITE_CLIENT_API int
dqlite_client_batch_add(dqlite_client_batch *batch, const dqlite_client_stmt *stmt, int64_t required_changes);

// Runs the statements, and replaces the results. Their rows may have 16 MiB together, and need up to 256 MiB of memory.
DQLITE_CLIENT_API int dqlite_client_batch_run(dqlite_client_batch *batch);
// Returns the index of the statement because of which the last run has failed, or -1 if there is no single one.
DQLITE_CLIENT_API int dqlite_client_batch_failed_statement(const dqlite_client_batch *batch);

// These functions return a result of a statement in the last run, or 0 if there is none.
DQLITE_CLIENT_API int64_t dqlite_client_batch_changes(const dqlite_client_batch *batch, int index);
DQLITE_CLIENT_API int64_t dqlite_client_batch_last_insert_rowid(const dqlite_client_batch *batch, int index);
DQLITE_CLIENT_API int64_t dqlite_client_batch_row_count(const dqlite_client_batch *batch, int index);
// Returns a row of a statement, from 0 on, for the functions dqlite_client_column_*(), or NULL if there is no such row.
// The handle is valid until the next call that takes the batch without `const`. The bytes of its values remain valid
// until the batch runs again, or is cleared or freed.
DQLITE_CLIENT_API const dqlite_client_stmt *dqlite_client_batch_row(dqlite_client_batch *batch, int index, int64_t row);

// MARK: Optimistic transactions

// Runs queries with dqlite_client_step(), and then adds statements to `writes`, which is empty at first. It cannot read
// its own writes, so a query fails after the first one. The rules of dqlite_client_callback apply too.
typedef int dqlite_client_optimistic_callback(dqlite_client *client, dqlite_client_batch *writes, void *context);

// Runs `callback` on a snapshot, without the write lock. In one round trip, the leader then checks that each query
// still has the same result, and commits the writes. The transaction is serializable. `writes` must be a batch of this
// client, and has the results afterward. Returns the same values as dqlite_client_write(). The queries are also checked
// if the callback returns an error, or writes nothing.
//
// If a result has changed, this function fails with a temporary error. It fails with DQLITE_CLIENT_MISUSE if the leader
// cannot check the queries: if one has failed or was reset before all its rows had arrived, or if the queries and
// writes are too many for one batch. If the session has TEMP objects or settings that can affect results, the callback
// runs with the write lock instead. Inside dqlite_client_write(), it runs in that transaction.
//
// DQLITE_CLIENT_CALL_TIMEOUT_MS applies separately to each query, to the batch, and to a run with the lock.
DQLITE_CLIENT_API int dqlite_client_optimistic_once(
    dqlite_client *client, dqlite_client_batch *writes, dqlite_client_optimistic_callback *callback, void *context);

// Runs `callback` again with the write lock instead of those two errors, and again after a failover. You make the same
// promise as for dqlite_client_write_repeatable(). This form needs one round trip less. Its first run never has the
// lock, and does not use the client's session, so a query of a TEMP table causes a second run.
DQLITE_CLIENT_API int dqlite_client_optimistic_repeatable(
    dqlite_client *client, dqlite_client_batch *writes, dqlite_client_optimistic_callback *callback, void *context);

// MARK: Local reads and live queries

// Makes this a client that only reads, on any member. It prefers the addresses that you passed to dqlite_client_open(),
// and takes the first that responds. The data is at most `maximum_lag_ms` old, which is from 0 to 2^31 - 1. A read
// never sees older data than an earlier one. The client can run only a SELECT or VALUES, and only read-only
// transactions.
DQLITE_CLIENT_API int dqlite_client_read_locally(dqlite_client *client, int64_t maximum_lag_ms);

// Returns a token for everything that this client has written and read. In decimal, it is a DqliteReadToken of Swift.
DQLITE_CLIENT_API uint64_t dqlite_client_read_token(const dqlite_client *client);
// Makes all later local reads see everything that the token of any client covers.
DQLITE_CLIENT_API void dqlite_client_read_after(dqlite_client *client, uint64_t token);

// Ends a read-only transaction, and waits until a commit may have changed what it has read. The rows can be the same,
// for example after a node has failed. To observe queries, run them in a new transaction after each DQLITE_CLIENT_OK.
//
// `timeout_ms` is from 1 to 2^31 - 1, or -1 for no limit. After DQLITE_CLIENT_TIMEOUT or DQLITE_CLIENT_INTERRUPTED,
// call this function again to continue waiting. Any other call that needs the node ends the wait.
DQLITE_CLIENT_API int dqlite_client_await_change(dqlite_client *client, int64_t timeout_ms);

// MARK: Members

// The roles of members.
enum { DQLITE_CLIENT_VOTER = 0, DQLITE_CLIENT_STANDBY = 1, DQLITE_CLIENT_SPARE = 2 };

// Asks the leader for the members of the cluster, and stores them in `*members`, or NULL if the call fails. The list is
// independent of the client. Free it with dqlite_client_members_free().
DQLITE_CLIENT_API int dqlite_client_list_members(dqlite_client *client, dqlite_client_members **members);
// Frees a list and its addresses. Does nothing if `members` is NULL.
DQLITE_CLIENT_API void dqlite_client_members_free(dqlite_client_members *members);
DQLITE_CLIENT_API int dqlite_client_members_count(const dqlite_client_members *members);
// These functions describe a member. The first has the index 0. If there is no such member, they return 0, NULL, or -1.
DQLITE_CLIENT_API uint64_t dqlite_client_members_id(const dqlite_client_members *members, int index);
DQLITE_CLIENT_API const char *dqlite_client_members_address(const dqlite_client_members *members, int index);
DQLITE_CLIENT_API int dqlite_client_members_role(const dqlite_client_members *members, int index);

// Returns the address at which the client is connected to the leader, or to the member of its local reads. Returns NULL
// if it has no connection. The address is valid until the next call that needs the node.
DQLITE_CLIENT_API const char *dqlite_client_leader_address(const dqlite_client *client);

// MARK: TLS

// Encrypts all connections with OpenSSL, and verifies the nodes. The library must be built with TLS=openssl. Call this
// before the client connects. If it fails, the client refuses all calls instead of using plain text.
//
// `certificate`, `key`, and `ca` are the paths of PEM files. New connections use their current content. If
// `server_name` is NULL, a node's certificate must have the host of its address. For an address that the client has
// learned from the cluster, the host of any address that you passed to dqlite_client_open() is enough.
DQLITE_CLIENT_API int dqlite_client_set_tls(
    dqlite_client *client, const char *certificate, const char *key, const char *ca, const char *server_name);

// MARK: Transports
//
// A transport wraps each connection, instead of TLS with OpenSSL. The library connects the socket, waits for it, and
// closes it. The hooks run with SIGPIPE suppressed, on the calling thread or on that of the heartbeats, but never at
// the same time. They must not block or call this library. In the child of a fork(), the socket of the parent's
// connection is already closed when its close hook runs.

// Results of the hooks for reading and writing, in addition to a number of bytes.
enum {
    // Call the hook again when the socket is readable.
    DQLITE_CLIENT_WANT_READ = -1,
    // Call the hook again when the socket is writable.
    DQLITE_CLIENT_WANT_WRITE = -2,
    // The connection is broken.
    DQLITE_CLIENT_IO_FAILED = -3
};

// Returns a stream for a connected, nonblocking socket, or NULL if that fails. `address` is valid only during the call.
// A handshake belongs in the first reads and writes.
typedef void *dqlite_client_open_hook(void *context, int socket, const char *address);
// Reads up to `size` bytes, and returns their number. Returns 0 at the end of the stream.
typedef int64_t dqlite_client_read_hook(void *stream, void *bytes, size_t size);
// Writes up to `size` bytes, and returns their number. After a WANT result, the next call starts with the same bytes,
// but they may have moved, and more may follow. With OpenSSL, set SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER.
typedef int64_t dqlite_client_write_hook(void *stream, const void *bytes, size_t size);
// Frees a stream. It must not close the socket.
typedef void dqlite_client_close_hook(void *stream);

// Sets the transport. The client must not have a connection yet. `context` must be valid until the client is closed.
DQLITE_CLIENT_API int dqlite_client_set_transport(
    dqlite_client *client, void *context, dqlite_client_open_hook *open, dqlite_client_read_hook *read,
    dqlite_client_write_hook *write, dqlite_client_close_hook *close);

#ifdef __cplusplus
}
#endif

#endif
