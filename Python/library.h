// The module dqlite._library, a thin layer over libdqlite-client. dqlite/_library.pyi describes its interface.
//
// The Python code holds the lock of a connection around each call, except for interrupt(). The garbage collector holds
// no such lock, so a statement that it frees only joins a list, and the client's next call finalizes it.
#ifndef DQLITE_PYTHON_LIBRARY_H
#define DQLITE_PYTHON_LIBRARY_H

#define Py_LIMITED_API 0x030b0000
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <dqlite-client.h>
#include <stdbool.h>

struct handle {
    dqlite_client_stmt *stmt;
    struct handle *next;
};

typedef struct {
    PyObject ob_base;
    // NULL after close() or abandon().
    dqlite_client *client;
    PyObject *make_error, *adapt;
    struct handle *dropped;
    // The state of the calling thread, while that has released the GIL.
    PyThreadState *thread;
    // The number of callbacks that are running.
    int depth;
    // A signal handler or a finalizer can run in the middle of a call, on the thread that holds the lock.
    bool is_busy;
    bool is_abandoned;
    // A signal handler has raised an exception since the outermost transaction began.
    bool was_signaled;
} Client;

extern PyType_Spec statement_spec;
PyObject *statement_new(PyObject *type, Client *owner, const char *sql);

// Each function that returns false has set an exception.
bool client_check(Client *self);
bool client_succeeded(Client *self, int status);
// These surround a call that can wait. Between them, the thread does not hold the GIL.
bool client_enter(Client *self);
bool client_leave(Client *self, int status);

void finalize_handles(struct handle *handle);
void free_object(void *object);

#endif
