// Declarations that the files of the library share. Include this header first, because it selects the POSIX functions.
#ifndef DQLITE_CLIENT_INTERNAL_H
#define DQLITE_CLIENT_INTERNAL_H

#ifndef _POSIX_C_SOURCE
#define _POSIX_C_SOURCE 200809L
#endif
#define _DARWIN_C_SOURCE 1

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/types.h>

#include "dqlite-client.h"
#include "dqlite/envelope.pb-c.h"

enum {
    // An internal result: wait for the socket, then call the function again.
    DQLC_AGAIN = -1,
    DQLC_OPTION_COUNT = DQLITE_CLIENT_SESSION + 1,
    DQLC_MAXIMUM_ENVELOPE = 64 << 20,
    // The number of bytes of a result that the node may send ahead.
    DQLC_WINDOW = 256 << 10,
    // The longest list of seeds, and of remembered members.
    DQLC_MAXIMUM_ADDRESSES = 64,
    // The space for the longest host name, a port, and a NUL.
    DQLC_ADDRESS_SIZE = 264,
    // The number of IP addresses that the client uses for one host name.
    DQLC_MAXIMUM_ENDPOINTS = 8,
    // The number of statements and checked reads in a batch.
    DQLC_MAXIMUM_BATCH = 10000,
};

// The codes of failures that several files need. See "Failures" in docs/protocol.md.
enum { DQLC_BUSY = 5, DQLC_INTERRUPT = 9, DQLC_CHANGED_READ = 1300 };

// MARK: error.c

// A part of each message that a call gets at its deadline.
#define DQLC_CALL_LIMIT "; the limit is DQLITE_CLIENT_CALL_TIMEOUT_MS"

struct dqlc_error {
    int code;
    int sqlite_code;
    int outcome;
    // Whether the client and the node do not fit together, for example because of their certificates.
    bool is_mismatch;
    // Whether the node has refused a write because more arrive than it can run.
    bool is_overload;
    // Whether the program's own SQL is the cause, although the code is that of a temporary error.
    bool is_lasting;
    Dqlite__FailureReason reason;
    // The position of the statement of a batch that has failed, from 1 on, or 0.
    uint64_t failed_statement;
    char message[1024];
};

// Sets an error with the outcome "not committed", and returns its code. No argument may point into `error`.
__attribute__((format(printf, 3, 4))) int dqlc_fail(struct dqlc_error *error, int code, const char *format, ...);
// Sets the error "<action>: <text for the errno value>".
int dqlc_fail_errno(struct dqlc_error *error, int code, const char *action, int number);
int dqlc_fail_memory(struct dqlc_error *error);
// Sets the error that a node has sent.
int dqlc_fail_remotely(struct dqlc_error *error, const Dqlite__FailureResponse *failure);
// Appends as much of an ASCII text to the message as fits.
void dqlc_add_advice(struct dqlc_error *error, const char *advice);
// Returns whether the client must search for the leader again after this error.
bool dqlc_is_about_leader(const struct dqlc_error *error);
// Returns whether another attempt may succeed. Only the outcome says whether that is safe.
bool dqlc_may_pass(const struct dqlc_error *error);

// MARK: address.c

struct dqlc_addresses {
    size_t count;
    char items[DQLC_MAXIMUM_ADDRESSES][DQLC_ADDRESS_SIZE];
};

// The parts of an address. For a Unix domain socket, `host` is the path and `port` is empty.
struct dqlc_address {
    char host[DQLC_ADDRESS_SIZE];
    char port[6];
};

bool dqlc_address_parse(const char *text, struct dqlc_address *address);
int dqlc_addresses_parse(const char *text, struct dqlc_addresses *addresses, struct dqlc_error *error);

// MARK: dial.c

struct dqlc_endpoints {
    // The result of getaddrinfo.
    int status;
    unsigned count;
    socklen_t sizes[DQLC_MAXIMUM_ENDPOINTS];
    struct sockaddr_storage items[DQLC_MAXIMUM_ENDPOINTS];
};

// A connection that is being made.
struct dqlc_dial {
    // The socket to wait for: until it is readable during the lookup of a name, and until it is writable afterward.
    int socket;
    bool is_resolving;
    struct dqlc_endpoints endpoints;
    size_t bytes_resolved;
    unsigned tried;
    // Counts across attempts, so that an endpoint that never responds does not hide the others.
    unsigned next;
};

// Both return DQLC_AGAIN while the caller must wait. After DQLITE_CLIENT_OK, `socket` is connected. The caller closes
// `socket` unless it is -1.
int dqlc_dial_start(struct dqlc_dial *dial, const char *address, struct dqlc_error *error);
int dqlc_dial_continue(struct dqlc_dial *dial, struct dqlc_error *error);

// MARK: socket.c

struct dqlc_transport {
    void *context;
    dqlite_client_open_hook *open;
    dqlite_client_read_hook *read;
    dqlite_client_write_hook *write;
    dqlite_client_close_hook *close;
    // Only the library's own transport has these. They describe why a stream has failed, and free the context.
    const char *(*problem)(const void *stream, bool *is_mismatch);
    void (*release)(void *context);
};

// A connected socket. Without a transport, `stream` is NULL.
struct dqlc_stream {
    int socket;
    const struct dqlc_transport *transport;
    void *stream;
};

// Both create nonblocking sockets that child processes do not inherit. They return -1 and set errno if they fail.
int dqlc_socket(int family);
int dqlc_socket_pair(int sockets[2]);
// These return the same values as the hooks of a transport.
int64_t dqlc_stream_read(struct dqlc_stream *stream, void *bytes, size_t size);
int64_t dqlc_stream_write(struct dqlc_stream *stream, const void *bytes, size_t size);
bool dqlc_stream_open(struct dqlc_stream *stream, const char *address);
// Ends the connection, even if a child process has inherited the socket.
void dqlc_stream_close(struct dqlc_stream *stream);
// Closes this process's copy of a socket that belongs to its parent.
void dqlc_stream_abandon(struct dqlc_stream *stream);

// MARK: link.c

struct dqlc_buffer {
    uint8_t *bytes;
    size_t start, end, capacity;
};

// A connection that carries envelopes. Its functions never block.
struct dqlc_link {
    struct dqlc_stream stream;
    struct dqlc_buffer input, output;
    // The events of poll() that reading and writing wait for. If `read_events` is 0, reading need not wait.
    short read_events, write_events;
    // Changes when bytes arrive, or when the socket accepts a part of a long request.
    uint64_t progress;
    // The shortest time in milliseconds in which the node has listed the members, and when the client has last asked.
    int64_t round_trip, members_time;
    uint64_t last_request_id;
    // The session for exactly-once writes, or 0, and the cluster that it belongs to.
    uint64_t write_session, cluster;
    // The client's own session, if this connection has carried its setup or one of its requests.
    uint64_t session;
    // The last applied index in a response, and when it arrived.
    uint64_t applied_index;
    int64_t applied_time;
    // The node reports these two when it opens the database.
    bool has_transparent_batches;
    int64_t heartbeat_interval;
    // Whether a transaction needs heartbeats, and when the next one is due.
    bool needs_heartbeats;
    int64_t next_heartbeat;
    // The size of the last response, as it counts toward a window.
    size_t response_size;
    char address[DQLC_ADDRESS_SIZE];
};

// Takes over the socket, even if it fails and returns NULL.
struct dqlc_link *
dqlc_link_open(int socket, const char *address, const struct dqlc_transport *transport, struct dqlc_error *error);
void dqlc_link_close(struct dqlc_link *link);
// Gives the request the next ID, and adds it to the output.
int dqlc_link_queue(struct dqlc_link *link, Dqlite__Request *request, struct dqlc_error *error);
// Writes the output, and returns the next response or DQLC_AGAIN. After an error, the link is unusable.
int dqlc_link_advance(struct dqlc_link *link, Dqlite__Response **response, struct dqlc_error *error);
// Writes as much of the output as the socket accepts. Returns false if the connection is broken.
bool dqlc_link_flush(struct dqlc_link *link);
struct pollfd dqlc_link_pollfd(const struct dqlc_link *link);

// MARK: decode.c

// Decoding turns 2 bytes into a value of up to 100 bytes, so a limit on the envelope alone does not bound the memory.
struct dqlc_budget {
    size_t bytes;
    bool is_out_of_memory;
};

// Both subtract their memory from the budget, and return NULL if the message is invalid or too large. Each bytes field
// is followed by a NUL. All parts but the values of rows come from malloc(), so a caller can take them out.
Dqlite__Response *dqlc_response_decode(const uint8_t *bytes, size_t size, struct dqlc_budget *budget);
Dqlite__RowsResponse *dqlc_rows_decode(const uint8_t *bytes, size_t size, struct dqlc_budget *budget);
// Returns whether the values share one allocation.
bool dqlc_rows_have_block(const Dqlite__RowsResponse *rows);
void dqlc_response_free(Dqlite__Response *response);
void dqlc_rows_free(Dqlite__RowsResponse *rows);

// MARK: sql.c

struct dqlc_sql_traits {
    // Whether the text is a single SELECT or VALUES, with or without common tables.
    bool only_reads;
    // Whether one of the statements is COMMIT or END. This decides only if the node does not say what has happened.
    bool may_commit;
    // Whether one of them is a ROLLBACK of the whole transaction.
    bool may_roll_back;
    // Whether the text is the COMMIT of dqlite_client_commit().
    bool ends_transaction;
    // Whether the text is the ROLLBACK of a callback, whose response has to confirm all earlier ones.
    bool confirms;
    // Whether the first statement is an INSERT, UPDATE, or DELETE, and whether it has RETURNING.
    bool changes_rows, may_return_rows;
    // Whether the first statement may wait for the write lock and has no rows, like BEGIN or CREATE.
    bool locks_without_rows;
    // Whether the text is a single BEGIN, and whether it has the word IMMEDIATE or EXCLUSIVE.
    bool only_begins, may_begin_with_lock;
    // Whether the statements can use state that they create: there are several, and not all are PRAGMAs.
    bool is_script;
    // Whether it has a PRAGMA, whether that leaves foreign_keys other than ON, and whether it is PRAGMA data_version.
    bool has_pragma, turns_keys_off, is_data_version;
    bool has_parameters;
};

// Returns the first token of the first statement, and stores its size, which is 0 if there is no statement.
const char *dqlc_sql_first_token(const char *sql, size_t *size);
// Returns the position after the first statement and its semicolon.
const char *dqlc_sql_skip_statement(const char *sql);
// Returns the position after the last statement that is no PRAGMA.
const char *dqlc_sql_last_pragmas(const char *sql);
// Returns whether the SQL may create a TEMP object, or sets a PRAGMA other than foreign_keys and user_version.
bool dqlc_sql_may_leave_state(const char *sql);
// Returns whether the last PRAGMA with this name and a value may give its setting another value than `value`.
bool dqlc_sql_changes(const char *sql, const char *name, int64_t value);
struct dqlc_sql_traits dqlc_sql_scan(const char *sql);
// Stores a copy of each parameter's name in `names`, whose `count` elements must be NULL. Returns the highest index of
// a parameter, or -1 without memory.
int dqlc_sql_name_parameters(const char *sql, char **names, size_t count);

// MARK: client.c

// The request that the client is waiting for.
struct dqlc_call {
    // Whether it is safe to run the request twice.
    bool is_idempotent;
    // Whether the request may commit the open transaction, and whether it is the last one of the transaction.
    bool may_commit, ends_transaction;
    // A trait of the SQL.
    bool locks_without_rows;
    // Whether the node has reported that the current attempt has changed the session.
    bool has_changed_session;
    // Whether a part of the result has arrived.
    bool has_part;
    // Whether rows of a write have arrived. Outside a transaction, a node sends them only after the commit.
    bool is_committed;
    // Whether the node has said what the request has done, and what it has said. See StatementEnd.
    bool has_end, is_in_transaction, has_committed;
    Dqlite__Response__BodyCase expected;
    uint64_t request_id;
    int64_t deadline;
    // The number of bytes of rows that the node may still send.
    int64_t window;
    // The error code for which the client has canceled the request, or DQLITE_CLIENT_OK.
    int cancellation;
    bool ignores_interrupts;
};

// The open transaction. Its end resets all of this.
struct dqlc_transaction {
    // Its session, or 0 if there is no transaction.
    uint64_t session;
    // Whether it has the mode DQLITE_CLIENT_READ_ONLY or DQLITE_CLIENT_EARLY_RESPONSES. Its first request needs these,
    // so they are set before `session`.
    bool is_snapshot, accepts_early_responses;
    // Whether it has run more than queries, and whether its BEGIN may have taken the write lock.
    bool may_have_written, has_begun_with_lock;
    // Whether the node has ended it, and whether a statement of the program may have committed it.
    bool is_rolled_back, is_in_doubt;
    // Whether a request has failed, and the node has not said since then whether the transaction is open.
    bool misses_end;
    // Whether it has run nothing but its BEGIN.
    bool is_unused;
    // Its first error that has ended it, or that asks for its repetition. The code is 0 if there is none.
    struct dqlc_error cause;
};

// The state of dqlite_client_write() or dqlite_client_read().
struct dqlc_callback {
    // Whether such a call is running, and whether its innermost callback may only read.
    bool is_active, only_reads;
    // Whether the outermost callback may run again, and whether it has been called.
    bool is_repeatable, has_started;
    // Whether it has changed a setting that a new session gets too.
    bool has_changed_setting;
    // The number of nested callbacks that are running.
    int depth;
};

// The results of last_insert_rowid(), changes(), and total_changes() before a statement or a transaction.
struct dqlc_counts {
    // Those that the library's functions return, and those of the session on the node.
    int64_t changes, last_insert_rowid;
    Dqlite__SessionState session;
};

// A session that reports more settings, or a longer name, cannot renew itself.
enum { DQLC_MAXIMUM_SETTINGS = 32 };

// See SessionSetting and SessionContents in docs/protocol.md.
struct dqlc_setting {
    char name[31];
    bool is_hint;
    int64_t value;
};

struct dqlc_contents {
    size_t count;
    struct dqlc_setting settings[DQLC_MAXIMUM_SETTINGS];
    uint64_t temporary_version;
    bool is_changing_temporary;
    // Whether the session may hold more, because the client has missed a report.
    bool is_unknown;
};

// The state with which a session renews itself.
struct dqlc_renewal {
    // The SQL that begins each session, or NULL if the program has given none.
    char *setup;
    // The last result of PRAGMA data_version, and the number that this session adds to the node's results.
    int64_t data_version, data_version_base;
    // The last report of the node, without its contents.
    Dqlite__SessionState state;
    // The contents of the session: now, after its setup, and before the attempt that has last changed them.
    struct dqlc_contents contents, of_setup, before_attempt;
    // Whether a failover has kept the program from changing a setting again that it had changed after the setup.
    bool misses_cleanup;
    // Whether the session still has the counts of a lost attempt, instead of those of `state`.
    bool needs_counts;
    // Whether an earlier call may have turned foreign keys off, although the program has not asked for a session.
    bool needs_keys;
};

// The wait of dqlite_client_await_change(). There is none if `session` is 0.
struct dqlc_watch {
    uint64_t session, request_id;
    // The read that checks whether the member is still up to date, or 0 between two of them.
    uint64_t probe_id;
    // When the response to that read, or else the next read, is due.
    int64_t due;
};

struct dqlite_client {
    char *database;
    struct dqlc_addresses seeds, members;
    // The leader that the last "not leader" named, or an empty string.
    char hint[DQLC_ADDRESS_SIZE];
    int64_t options[DQLC_OPTION_COUNT];
    struct dqlc_transport transport;
    // Whether the program has asked for TLS, and that has failed.
    bool lacks_tls;
    // The connection to the leader, or NULL. If it is NULL in a transaction, the transaction is lost.
    struct dqlc_link *link;
    struct dqlc_call call;
    // The statement whose result has not arrived completely, or NULL.
    dqlite_client_stmt *receiver;
    // The first of the statements whose rows the program is reading, or NULL.
    dqlite_client_stmt *readers;
    // The session of all calls but snapshots and local reads, and whether a call may have left state in it.
    uint64_t session;
    bool has_used_session;
    struct dqlc_renewal renewal;
    struct dqlc_transaction transaction;
    struct dqlc_callback callback;
    // The state of an optimistic transaction, or NULL.
    struct dqlc_optimistic *optimistic;
    // The maximum lag of local reads in milliseconds, or -1 if the client uses the leader.
    int64_t local_lag;
    // The highest commit index that local reads must include.
    uint64_t token;
    // The member that has last failed to serve local reads, or an empty string.
    char avoided[DQLC_ADDRESS_SIZE];
    struct dqlc_watch watch;
    // The process that owns the sockets.
    pid_t process;
    // The thread for heartbeats, or NULL, and the number of dqlc_lock() calls without their dqlc_unlock().
    struct dqlc_heartbeats *heartbeats;
    int lock_depth;
    uint64_t last_session_id;
    int64_t changes, last_insert_rowid;
    struct dqlc_counts earlier_counts;
    // The package for Python sets these. With the first, unread rows have no limit, and each part of them gets the time
    // of a call. With the second, dqlite_client_write() makes no further attempt if another session has the lock.
    bool keeps_all_unread, gives_up_if_locked;
    uint64_t random;
    // In microseconds: the length of the last wait for a response, or 0, and the time at which the client has made up
    // for all busy polling that brought no response.
    int64_t last_wait, polling_repaid;
    // dqlite_client_interrupt() sets the flag, and writes to the second socket to end a wait.
    atomic_bool is_interrupted;
    int wake[2];
    // The program's hook for interrupts, or NULL, and when it has to run next.
    dqlite_client_interrupt_hook *hook;
    void *hook_context;
    int64_t hook_due;
    // The program's handle and its statements each keep the memory of the client.
    size_t references;
    bool is_open;
    struct dqlc_error error;
};

// Fails unless the client can start a call. Starts the call's time limit.
int dqlc_enter(dqlite_client *client);
void dqlc_disconnect(dqlite_client *client);
void dqlc_release(dqlite_client *client);

// Drops what the child of a fork() must not share with its parent, if this is such a child.
void dqlc_adopt(dqlite_client *client);

// MARK: heartbeats.c

// Every use of the connection is between these calls, which keep the thread away. They can be nested.
void dqlc_lock(dqlite_client *client);
void dqlc_unlock(dqlite_client *client);
// Runs the program's hook, and returns its result. The thread sends the heartbeats meanwhile, so the hook can be slow.
int dqlc_run_hook(dqlite_client *client);
// Starts the thread, unless it runs.
int dqlc_heartbeats_start(dqlite_client *client);
void dqlc_heartbeats_stop(dqlite_client *client);
// Forgets the thread of the parent process. Returns false if the fork() has interrupted its use of the connection.
bool dqlc_heartbeats_abandon(dqlite_client *client);
// Sends a heartbeat if one is due. Returns the time of the next one, or INT64_MAX.
int64_t dqlc_heartbeat(struct dqlc_link *link);

// MARK: wait.c

// Returns the time of a monotonic clock in milliseconds.
int64_t dqlc_now(void);
// Returns an option that limits the wait for a response, or a few round trips of the connection if that is longer.
int64_t dqlc_patience(const dqlite_client *client, int option);
// Waits for the sockets, an interrupt, or a time. `sockets` needs space for one more element.
void dqlc_wait(dqlite_client *client, struct pollfd *sockets, size_t count, int64_t until);
// Like dqlc_wait() for the client's connection, but polls first if that is likely to pay. See
// DQLITE_CLIENT_BUSY_POLL_US.
void dqlc_wait_for_response(dqlite_client *client, int64_t until);
// Returns whether dqlite_client_interrupt() has asked the call to stop.
bool dqlc_is_interrupted(const dqlite_client *client);
// Starts a thread on which none of the program's signals arrive. Returns 0 or an errno value.
int dqlc_start_thread(pthread_t *thread, void *(*run)(void *), void *argument);
// Returns 50 to 100 percent of a duration.
int64_t dqlc_jitter(dqlite_client *client, int64_t duration);
// Returns the next pause. `*backoff` is 0 before the first one.
int64_t dqlc_backoff(dqlite_client *client, int64_t *backoff);

// MARK: search.c

// Connects to the leader, or to a member for local reads, and opens the database, before the deadline of the call.
int dqlc_search(dqlite_client *client);

// MARK: cluster.c

// Asks for the members if the client's list is old. Does not wait for the response.
void dqlc_refresh_members(dqlite_client *client);
// Remembers the members if a response on the client's connection lists them.
void dqlc_note_members(dqlite_client *client, const Dqlite__Response *response);

// MARK: exchange.c

// Sends the request of the call on the client's connection.
int dqlc_send(dqlite_client *client, Dqlite__Request *request);
// Waits for the next response of the expected kind. After an error, the request is over, and the error has an outcome.
int dqlc_receive(dqlite_client *client, Dqlite__Response **response);
// Sends a request whose response does not matter. Disconnects if that fails.
void dqlc_notify(dqlite_client *client, Dqlite__Request *request);
// Asks the node to stop the call. `code` is the error that the call then returns.
void dqlc_cancel(dqlite_client *client, int code);
void dqlc_cancel_request(dqlite_client *client, uint64_t request_id);
// Ends the call because of a response that violates the protocol.
int dqlc_reject(dqlite_client *client, const char *problem);
// Disconnects if the node has closed the idle connection.
void dqlc_check_connection(dqlite_client *client);

// MARK: retry.c

// Sends a request to the leader, in the open transaction if there is one, and returns its first response. Repeats it
// while that is safe. Call dqlc_enter() first. The caller frees the response.
int dqlc_run(
    dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits, Dqlite__Response__BodyCase expected,
    Dqlite__Response **response);
// Sends a harmless request before that of the call, and discards its response.
int dqlc_run_first(dqlite_client *client, Dqlite__Request *request, Dqlite__Response__BodyCase expected);
// Waits before the next attempt. Returns false if the deadline is too close, or if the call is interrupted.
bool dqlc_back_off(dqlite_client *client, int64_t *backoff);
// Returns the error of a call after dqlc_back_off() has returned false.
int dqlc_give_up(dqlite_client *client);

// MARK: transaction.c

// Like dqlc_run() for SQL of the library, whose result does not matter.
int dqlc_execute(dqlite_client *client, const char *sql, struct dqlc_sql_traits traits);
// Both need dqlc_enter() first.
int dqlc_begin(dqlite_client *client, int mode);
int dqlc_commit(dqlite_client *client);
// Remembers the client's error as the cause, if it has ended the open transaction or asks for its repetition.
void dqlc_note_cause(dqlite_client *client);
// Ends a session without waiting for the node.
void dqlc_close_session(dqlite_client *client, uint64_t session_id);
// Ends the transaction, after its last statement.
void dqlc_end_transaction(dqlite_client *client);
// Rolls back the open transaction, and leaves the client's error unchanged.
void dqlc_roll_back(dqlite_client *client, int64_t deadline);
// Resets the statements of the transaction whose rows are being read.
void dqlc_reset_readers(dqlite_client *client);
// Makes the next step of those statements fail whose rows may show changes that are rolled back.
void dqlc_undo_readers(dqlite_client *client);

// MARK: callback.c

// Runs dqlite_client_write() or dqlite_client_read(), or their repeatable form.
int dqlc_transact(
    dqlite_client *client, bool writes, bool is_repeatable, dqlite_client_callback *callback, void *context);
// Fails unless the running callback may send this request.
int dqlc_check_callback(dqlite_client *client, struct dqlc_sql_traits traits);
// Sets the error "a callback cannot <action>".
int dqlc_fail_in_callback(struct dqlc_error *error, const char *action);

// MARK: session.c

// Returns whether calls run in the client's session now, which snapshots and local reads do not.
bool dqlc_uses_session(const dqlite_client *client);
// Returns whether they do, and follow the rules of DQLITE_CLIENT_SESSION.
bool dqlc_acts_like_sqlite(const dqlite_client *client);
// Returns why the client cannot read outside of its session, or NULL if it can.
const char *dqlc_tie_to_session(const dqlite_client *client);
// Replaces the client's session with a new one.
int dqlc_replace_session(dqlite_client *client);
// Both return whether the session has ended. A lost session also cannot renew itself.
bool dqlc_has_left_session(const dqlite_client *client);
bool dqlc_has_lost_session(const dqlite_client *client);
// Makes the connection carry the client's session. Runs the setup of a new one.
int dqlc_open_session(dqlite_client *client);
// Changes a result of PRAGMA data_version so that it differs from all results in earlier sessions.
void dqlc_continue_data_version(dqlite_client *client, Dqlite__Value *value);
// Sets the error for a lost session. `cause` is the error with which the call has noticed that, or NULL.
int dqlc_fail_session(dqlite_client *client, const struct dqlc_error *cause);
// Makes the request of a call part of the client's session. Call this before dqlc_lock().
int dqlc_enter_session(dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits);
// Returns the result of such a call, whose request has ended with `status`.
int dqlc_leave_session(dqlite_client *client, const Dqlite__Request *request, int status);

// MARK: contents.c

// Records the node's report on the session. `state` is NULL if a request may have had effects that it has not reported.
void dqlc_note_session(dqlite_client *client, const Dqlite__SessionState *state);
// Notes a request that may have committed, but whose session has ended without a report.
void dqlc_note_lost_report(dqlite_client *client, const Dqlite__Request *request);
// Notes a request that has failed because its session or its transaction has ended.
void dqlc_note_missed_request(dqlite_client *client, const Dqlite__Request *request);
// Does the same for SQL that was not sent, because an earlier step of its call has failed.
void dqlc_note_unsent_sql(dqlite_client *client, const char *sql);
// Returns whether the session may hold something that a new one cannot get, apart from its transaction.
bool dqlc_holds_more(const dqlite_client *client);
// Returns whether a query may have another result in the session than outside of it.
bool dqlc_may_change_results(const dqlite_client *client);
// Returns whether the last attempt has changed settings, but has committed nothing, not even to TEMP objects.
bool dqlc_has_got_only_settings(const dqlite_client *client);
// Gives the counts of `state` to the client's session on the node, and the settings of `contents` unless it is NULL.
int dqlc_resume(dqlite_client *client, Dqlite__SessionState state, const struct dqlc_contents *contents);

// MARK: counts.c

// Records the counts of the call's statement.
void dqlc_note_changes(dqlite_client *client, int64_t changes, int64_t last_insert_rowid);
struct dqlc_counts dqlc_current_counts(const dqlite_client *client);
// Returns to earlier counts. The session on the node gets them before its next request.
void dqlc_set_counts(dqlite_client *client, const struct dqlc_counts *earlier);
// Remembers the counts, before a statement or a transaction that may have to be repeated.
void dqlc_save_counts(dqlite_client *client);
// Returns to those counts, after an attempt that has committed nothing.
void dqlc_restore_counts(dqlite_client *client);

// MARK: batch.c

struct dqlc_reads {
    Dqlite__CheckedRead **items;
    size_t count;
};

size_t dqlc_batch_count(const dqlite_client_batch *batch);
// Adds an encoded BatchStatement.
int dqlc_batch_add_packed(dqlite_client_batch *batch, const uint8_t *bytes, size_t size);
// Runs a batch, unless one of the reads has another result now. Call dqlc_enter() first.
int dqlc_batch_run(dqlite_client_batch *batch, struct dqlc_reads reads);
// Like dqlite_client_batch_row(), but the handle has only the names of the columns, and needs no row.
const dqlite_client_stmt *dqlc_batch_columns(dqlite_client_batch *batch, int index);

// MARK: optimistic.c

// These do nothing outside of an optimistic transaction.
// Fails unless the query may run, and otherwise records it, and asks for its digest.
int dqlc_record_query(dqlite_client *client, Dqlite__Request *request);
// Takes the digest out of the last part of that query's result.
void dqlc_record_digest(dqlite_client *client, Dqlite__RowsResponse *rows);
// Notes that the callback has seen something that the leader cannot check.
void dqlc_record_failure(dqlite_client *client);

// MARK: local.c

// Makes a request of a snapshot or of a client for local reads a local read. Fails if the request may write.
int dqlc_localize(dqlite_client *client, Dqlite__Request *request, struct dqlc_sql_traits traits);
// Ends the wait for a change, if there is one.
void dqlc_end_watch(dqlite_client *client);

// MARK: numbers.c

// The space for the text of a number and its NUL.
enum { DQLC_NUMBER_SIZE = 48 };

// Returns the number with which the text begins, or 0.
double dqlc_real_of_text(const char *text);
void dqlc_text_of_real(double real, char text[DQLC_NUMBER_SIZE]);

// MARK: statement.c, rows.c, and columns.c

struct dqlite_client_stmt {
    dqlite_client *client;
    char *sql;
    struct dqlc_sql_traits traits;
    size_t parameter_count;
    Dqlite__Value *values;
    // Points to each value that is set, and is NULL for the others.
    Dqlite__Value **parameters;
    // The name of each parameter, or NULL.
    char **names;
    size_t column_count, type_count;
    ProtobufCBinaryData *columns, *types;
    // The part of the result that contains the current row, or NULL unless the program is reading rows.
    Dqlite__Response *part;
    // The index of the first value of the current row in this part.
    size_t position;
    // The later parts that have arrived early, and the memory that they need.
    struct dqlc_part *first_unread, *last_unread;
    size_t unread_size;
    // The error that follows these parts, or NULL.
    struct dqlc_error *failure;
    // The transaction in which the statement ran, or 0.
    uint64_t transaction;
    // The number of callbacks inside which it has started.
    int depth;
    // Whether its rows may show changes of that transaction, and whether those are rolled back.
    bool shows_changes, is_undone;
    // The session that has rolled back this transaction since the last step, or 0, and whether an error has told the
    // program to repeat the transaction.
    uint64_t rolled_back_in;
    bool is_repeated;
    dqlite_client_stmt *next_reader;
};

// Creates a statement with so many parameters, and sends no request.
int dqlc_statement_new(dqlite_client *client, const char *sql, size_t count, dqlite_client_stmt **result);
// Fails unless all parameters are set.
int dqlc_check_parameters(const dqlite_client_stmt *stmt, struct dqlc_error *error);
// Ends the call unless a part of a result consists of whole rows with known types.
int dqlc_check_rows(dqlite_client *client, const Dqlite__RowsResponse *rows, size_t column_count);
// Fails unless the statement can run. Starts the call's time limit.
int dqlc_enter_statement(dqlite_client_stmt *stmt);
void dqlc_free_columns(dqlite_client_stmt *stmt);
// Moves the names and the types of the columns out of a RowsResponse or a StatementResponse into a statement.
#define DQLC_TAKE_COLUMNS(stmt, message)                                                                               \
    do {                                                                                                               \
        dqlc_free_columns(stmt);                                                                                       \
        (stmt)->column_count = (message)->n_columns;                                                                   \
        (stmt)->columns = (message)->columns;                                                                          \
        (stmt)->type_count = (message)->n_declared_types;                                                              \
        (stmt)->types = (message)->declared_types;                                                                     \
        (message)->n_columns = (message)->n_declared_types = 0;                                                        \
        (message)->columns = (message)->declared_types = NULL;                                                         \
    } while (0)
// Resets a statement, and leaves the client's error unchanged.
void dqlc_reset_quietly(dqlite_client_stmt *stmt);
// Receives the rest of the result that is arriving, so that the connection is free for another request.
int dqlc_receive_unread(dqlite_client *client);
// Cancels that result instead, because of a rollback. Its statement fails after the rows that have arrived.
void dqlc_cancel_unread(dqlite_client *client);

#endif
