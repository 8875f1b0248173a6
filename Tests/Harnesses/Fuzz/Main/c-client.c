// Runs the calls of libdqlite-client against a node that sends the fuzzer's input. See scripts/fuzz.
//
// This file replaces dial.c, socket.c, poll(), and the clock. The client therefore never waits, and never connects to
// an address in the input.
#include "../../../../Sources/CDqliteClient/internal.h"

#include <time.h>

static const uint8_t *input;
static size_t remaining, chunk;
static bool stalls, has_transport;
static int64_t milliseconds, last_use;

int fuzz_clock(clockid_t clock, struct timespec *time) {
    (void)clock;
    *time = (struct timespec){milliseconds / 1000, milliseconds % 1000 * 1000000};
    return 0;
}

int fuzz_poll(struct pollfd *sockets, nfds_t count, int timeout) {
    for (nfds_t index = 0; index + 1 < count; index++) sockets[index].revents = remaining ? sockets[index].events : 0;
    milliseconds += remaining && count > 1 ? 1 : timeout;
    return 0;
}

int dqlc_dial_start(struct dqlc_dial *dial, const char *address, struct dqlc_error *error) {
    (void)address;
    dial->socket = -1;
    return remaining ? DQLITE_CLIENT_OK : dqlc_fail_memory(error);
}

int dqlc_dial_continue(struct dqlc_dial *dial, struct dqlc_error *error) {
    return dqlc_dial_start(dial, "", error);
}

int dqlc_socket_pair(int sockets[2]) {
    sockets[0] = sockets[1] = -1;
    return 0;
}

bool dqlc_stream_open(struct dqlc_stream *stream, const char *address) {
    (void)address;
    stream->stream = has_transport ? stream : NULL;
    return true;
}

// Like a node, the stream sends nothing until the client has waited for it.
int64_t dqlc_stream_read(struct dqlc_stream *stream, void *bytes, size_t size) {
    (void)stream;
    if (remaining == 0) return stalls ? DQLITE_CLIENT_WANT_READ : 0;
    if (last_use == milliseconds) return DQLITE_CLIENT_WANT_READ;
    last_use = milliseconds;
    // In the mode without chunks, each read returns one envelope if its length has one byte.
    size_t count = chunk ? chunk : 1u + input[0];
    if (count > remaining) count = remaining;
    if (count > size) count = size;
    memcpy(bytes, input, count);
    input += count;
    remaining -= count;
    return (int64_t)count;
}

int64_t dqlc_stream_write(struct dqlc_stream *stream, const void *bytes, size_t size) {
    (void)stream, (void)bytes;
    last_use = milliseconds;
    return (int64_t)size;
}

void dqlc_stream_close(struct dqlc_stream *stream) {
    (void)stream;
}

void dqlc_stream_abandon(struct dqlc_stream *stream) {
    (void)stream;
}

static void require(bool condition) {
    if (!condition) abort();
}

static void read_row(const dqlite_client_stmt *stmt) {
    for (int column = 0; column < dqlite_client_column_count(stmt); column++) {
        int type = dqlite_client_column_type(stmt, column);
        const char *bytes = dqlite_client_column_text(stmt, column);
        require(type >= DQLITE_CLIENT_INTEGER && type <= DQLITE_CLIENT_NULL);
        require((bytes != NULL) == (type != DQLITE_CLIENT_NULL));
        require(!bytes || bytes[dqlite_client_column_size(stmt, column)] == 0);
        require(strlen(dqlite_client_column_name(stmt, column)) < DQLC_MAXIMUM_ENVELOPE);
        dqlite_client_column_int64(stmt, column);
        dqlite_client_column_double(stmt, column);
    }
}

static void run(dqlite_client *client, bool writes, bool interrupts) {
    dqlite_client_stmt *stmt;
    if (dqlite_client_prepare(client, writes ? "DELETE FROM t RETURNING ?" : "SELECT ?", &stmt)) return;
    dqlite_client_bind_text(stmt, 1, "text", -1);
    while (dqlite_client_step(stmt) == DQLITE_CLIENT_ROW) {
        read_row(stmt);
        if (interrupts) dqlite_client_interrupt(client);
    }
    dqlite_client_members *members;
    if (dqlite_client_list_members(client, &members) == DQLITE_CLIENT_OK) {
        for (int index = 0; index < dqlite_client_members_count(members); index++) {
            require(strlen(dqlite_client_members_address(members, index)) < DQLC_MAXIMUM_ENVELOPE);
        }
        dqlite_client_members_free(members);
    }
    if (dqlite_client_begin(client, DQLITE_CLIENT_IMMEDIATE) == DQLITE_CLIENT_OK) {
        dqlite_client_execute(stmt);
        if (dqlite_client_step(stmt) == DQLITE_CLIENT_ROW) read_row(stmt);
        if (dqlite_client_reset(stmt) == DQLITE_CLIENT_OK) dqlite_client_commit(client);
        dqlite_client_rollback(client);
    }
    dqlite_client_finalize(stmt);
}

// The first byte selects how the node and the program behave.
int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size) {
    if (size == 0) return 0;
    input = bytes + 1;
    remaining = size - 1;
    chunk = (size_t[]){0, 1, 7, 4096}[bytes[0] & 3];
    stalls = bytes[0] & 4;
    has_transport = bytes[0] & 32;
    milliseconds = 0;
    last_use = -1;
    dqlite_client *client;
    require(dqlite_client_open("node:1", "test", &client) == DQLITE_CLIENT_OK);
    client->random = 0;
    run(client, bytes[0] & 8, bytes[0] & 16);
    require(strlen(dqlite_client_error_message(client)) < 1024);
    dqlite_client_close(client);
    return 0;
}
