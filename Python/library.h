// The module dqlite._library, a thin layer over libdqlite-client. dqlite/_library.pyi describes its interface.
//
// The Python code holds the lock of a connection around each call, except for interrupt(). The garbage collector holds
// no such lock, so a statement that it frees only joins a list, and the client's next call finalizes it.
#ifndef DQLITE_PYTHON_LIBRARY_H
#define DQLITE_PYTHON_LIBRARY_H

#define Py_LIMITED_API 0x030b0000
#define PY_SSIZE_T_CLEAN
#include <Python.h>

// The package shares the library's tokenizer and clock, and has settings that programs in C do not need.
#include "../Sources/CDqliteClient/internal.h"

// From Python 3.12 on, this macro adds no reference, whatever Py_LIMITED_API says. The wheel would then crash 3.11.
#undef Py_RETURN_NONE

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
    // When it has released the GIL, in the time of dqlc_now().
    int64_t call_start;
    // The number of callbacks that are running.
    int depth;
    // A signal handler or a finalizer can run in the middle of a call, on the thread that holds the lock.
    bool is_busy;
    bool is_abandoned;
    // A signal handler has raised an exception since the outermost transaction began.
    bool was_signaled;
} Client;

extern PyType_Spec statement_spec;
PyObject *statement_new(PyObject *type, Client *owner, const char *sql, size_t parameter_count);

// Each function that returns false has set an exception.
bool client_check(Client *self);
bool client_succeeded(Client *self, int status);
// These surround a call that can wait. Between them, the thread does not hold the GIL.
bool client_enter(Client *self);
bool client_leave(Client *self, int status);
// These do the same as client_leave(), but return the call's error instead of raising it. The result is NULL if a
// signal handler or a callback has raised an exception.
void client_end_call(Client *self, int status);
PyObject *client_error(Client *self, int status);

// Begins a transaction that takes the write lock at once if `takes_lock` is True. It needs no GIL.
int begin_transaction(Client *self, PyObject *takes_lock);
void finalize_handles(struct handle *handle);
void free_object(void *object);

// MARK: values.c

// Copies of values, each of which is a cell and its bytes. With them, a thread needs the GIL only once for many rows.
struct cells {
    char *bytes;
    size_t size, capacity;
    bool lacks_memory;
};

// Fills `value` for the parameter with this index, from 1 on. Returns the object that owns its bytes, or NULL.
PyObject *convert_parameter(PyObject *parameter, int index, PyObject *adapt, Dqlite__Value *value);
// This needs no GIL.
void copy_row(const dqlite_client_stmt *stmt, struct cells *cells);
PyObject *make_rows(const struct cells *cells, int column_count);
PyObject *describe_columns(const dqlite_client_stmt *stmt);

// MARK: batch.c

PyObject *find_parameters(PyObject *module, PyObject *arguments);
PyObject *pack_statement(PyObject *module, PyObject *arguments);
PyObject *client_run_batch(Client *self, PyObject *statements);
PyObject *client_run_rows(Client *self, PyObject *statements);
PyObject *client_can_batch_rows(Client *self, PyObject *none);
// Adds a list of results of pack_statement().
bool add_statements(Client *self, dqlite_client_batch *batch, PyObject *statements);
// Ends a call like client_leave(), and frees the batch. Returns the results of its statements, or NULL.
PyObject *leave_with_results(Client *self, dqlite_client_batch *batch, int status);

#endif
