// A server on loopback that acts as a leader, except for one kind of request.
#ifndef MOCK_H
#define MOCK_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "dqlite/envelope.pb-c.h"

struct mock {
    // The kind of request that the mock mishandles. In `ExecSQL`, only SQL that starts with `sql` counts.
    Dqlite__Request__BodyCase kind;
    const char *sql;
    // The number of such requests to mishandle, or 0 for all.
    int times;
    // The response: `bytes`, if they are set. Each byte 0x7e in them is replaced by the ID of the request.
    const char *bytes;
    size_t size;
    // Or a Failure, if its code is set.
    Dqlite__FailureResponse failure;
    enum { CONTINUE, CLOSE, STALL, REPEAT } afterward;
    // The mock combines each byte in both directions with this one by XOR.
    uint8_t key;
    // The path of a Unix domain socket to listen on, instead of a port.
    const char *path;

    char address[128];
    // The number of requests of the kind, of LeaderRequests, and of connections that the mock has closed.
    atomic_int requests, pings, closed;
    // The `timeout_ms` of the last mishandled request.
    atomic_int timeout;
    // The sessions of the last mishandled request, and of the last ExecSQLRequest.
    atomic_ullong session, exec_session;
    // The number of requests that have accepted an early response.
    atomic_int early;
    int listener;
    atomic_bool is_stopping;
    pthread_t thread;
};

void mock_start(struct mock *mock);
// Close the clients first.
void mock_stop(struct mock *mock);

#endif
