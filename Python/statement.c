// The type Statement: its parameters and its rows.
#include "library.h"

// A fetch ends with the row that exceeds this number of bytes.
enum { FETCH_SIZE = 256 << 10 };

typedef struct {
    PyObject ob_base;
    Client *owner;
    struct handle *handle;
} Statement;

PyObject *statement_new(PyObject *type, Client *owner, const char *sql, size_t parameter_count) {
    Statement *self = (Statement *)PyType_GenericAlloc((PyTypeObject *)type, 0);
    if (!self) return NULL;
    self->owner = (Client *)Py_NewRef((PyObject *)owner);
    if (!(self->handle = calloc(1, sizeof *self->handle))) PyErr_NoMemory();
    if (!self->handle || !client_check(owner) ||
        !client_succeeded(owner, dqlc_statement_new(owner->client, sql, parameter_count, &self->handle->stmt))) {
        Py_CLEAR(self);
    }
    return (PyObject *)self;
}

static void statement_dealloc(Statement *self) {
    Client *owner = self->owner;
    // The node can release the snapshot of a half-read query now. This does not wait for it.
    dqlite_client_stmt *running = owner->client && !owner->is_busy ? owner->client->receiver : NULL;
    if (running && self->handle && running == self->handle->stmt && running->traits.only_reads) {
        dqlc_cancel(owner->client, DQLITE_CLIENT_INTERRUPTED);
    }
    if (self->handle && (owner->client || owner->is_abandoned)) {
        self->handle->next = owner->dropped;
        owner->dropped = self->handle;
    } else {
        finalize_handles(self->handle);
    }
    Py_DECREF(owner);
    free_object(self);
}

static PyObject *statement_compile(Statement *self, PyObject *Py_UNUSED(none)) {
    if (!client_enter(self->owner)) return NULL;
    dqlite_client_stmt *compiled;
    int status = dqlite_client_prepare(self->owner->client, self->handle->stmt->sql, &compiled);
    dqlite_client_finalize(compiled);
    return client_leave(self->owner, status) ? Py_NewRef(Py_None) : NULL;
}

static int bind_converted(dqlite_client_stmt *stmt, int index, const Dqlite__Value *value) {
    switch (value->kind_case) {
    case DQLITE__VALUE__KIND_INTEGER:
        return dqlite_client_bind_int64(stmt, index, value->integer);
    case DQLITE__VALUE__KIND_REAL:
        return dqlite_client_bind_double(stmt, index, value->real);
    case DQLITE__VALUE__KIND_TEXT:
        return dqlite_client_bind_text(stmt, index, (const char *)value->text.data, (int64_t)value->text.len);
    case DQLITE__VALUE__KIND_BLOB:
        return dqlite_client_bind_blob(stmt, index, value->blob.data, (int64_t)value->blob.len);
    default:
        return dqlite_client_bind_null(stmt, index);
    }
}

static bool bind_value(Statement *self, int index, PyObject *parameter) {
    Dqlite__Value value;
    PyObject *owner = convert_parameter(parameter, index, self->owner->adapt, &value);
    bool is_bound = owner && client_check(self->owner) &&
                    client_succeeded(self->owner, bind_converted(self->handle->stmt, index, &value));
    Py_XDECREF(owner);
    return is_bound;
}

// Copies the next rows. If these are the first ones of a query outside a transaction, a failover starts it again.
static int step(dqlite_client_stmt *stmt, struct cells *cells) {
    dqlite_client *client = stmt->client;
    bool may_restart = !stmt->part && stmt->traits.only_reads && !client->transaction.session;
    int64_t deadline = dqlc_now() + client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS];
    for (;;) {
        int status;
        do {
            if ((status = dqlite_client_step(stmt)) == DQLITE_CLIENT_ROW) copy_row(stmt, cells);
        } while (status == DQLITE_CLIENT_ROW && cells->size < FETCH_SIZE && !cells->lacks_memory);
        // Before the first row, the library has already made all attempts.
        if (status == DQLITE_CLIENT_ROW || status == DQLITE_CLIENT_DONE || !may_restart || cells->size == 0)
            return status;
        if (!dqlite_client_error_is_temporary(client) || dqlc_is_interrupted(client) || dqlc_now() >= deadline)
            return status;
        cells->size = 0;
    }
}

// Unless `takes_lock` is None, the statement must run in a transaction.
static PyObject *fetch(Statement *self, PyObject *takes_lock) {
    if (!client_enter(self->owner)) return NULL;
    dqlite_client_stmt *stmt = self->handle->stmt;
    struct cells cells = {0};
    // A signal handler may have ended the transaction that was begun for the statement.
    bool begins = takes_lock != Py_None && !dqlite_client_transaction_state(self->owner->client);
    int status = begins ? begin_transaction(self->owner, takes_lock) : DQLITE_CLIENT_OK;
    if (status == DQLITE_CLIENT_OK) status = step(stmt, &cells);
    // The cache of statements must not keep large values. After an error, a cursor resets or drops its statement.
    if (status == DQLITE_CLIENT_DONE) dqlite_client_clear_bindings(stmt);
    long long changes = dqlite_client_changes(self->owner->client);
    long long rowid = dqlite_client_last_insert_rowid(self->owner->client);
    PyObject *rows = client_leave(self->owner, status) ? make_rows(&cells, dqlite_client_column_count(stmt)) : NULL;
    free(cells.bytes);
    if (!rows) return NULL;
    return Py_BuildValue("NOLL", rows, status == DQLITE_CLIENT_ROW ? Py_True : Py_False, changes, rowid);
}

static PyObject *statement_fetch(Statement *self, PyObject *Py_UNUSED(none)) {
    return fetch(self, Py_None);
}

static PyObject *statement_start(Statement *self, PyObject *arguments) {
    PyObject *values, *takes_lock;
    if (!PyArg_ParseTuple(arguments, "O!O", &PyTuple_Type, &values, &takes_lock)) return NULL;
    for (int index = 0; index < PyTuple_Size(values); index++) {
        if (!bind_value(self, index + 1, PyTuple_GetItem(values, index))) return NULL;
    }
    return fetch(self, takes_lock);
}

static PyObject *statement_is_arriving(Statement *self, PyObject *Py_UNUSED(none)) {
    return client_check(self->owner) ? PyBool_FromLong(self->owner->client->receiver == self->handle->stmt) : NULL;
}

static PyObject *statement_description(Statement *self, PyObject *Py_UNUSED(none)) {
    return describe_columns(self->handle->stmt);
}

static PyObject *statement_reset(Statement *self, PyObject *Py_UNUSED(none)) {
    if (!client_enter(self->owner)) return NULL;
    int status = dqlite_client_reset(self->handle->stmt);
    dqlite_client_clear_bindings(self->handle->stmt);
    return client_leave(self->owner, status) ? Py_NewRef(Py_None) : NULL;
}

static PyMethodDef methods[] = {
    {"compile", (PyCFunction)statement_compile, METH_NOARGS, NULL},
    {"start", (PyCFunction)statement_start, METH_VARARGS, NULL},
    {"fetch", (PyCFunction)statement_fetch, METH_NOARGS, NULL},
    {"is_arriving", (PyCFunction)statement_is_arriving, METH_NOARGS, NULL},
    {"description", (PyCFunction)statement_description, METH_NOARGS, NULL},
    {"reset", (PyCFunction)statement_reset, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot slots[] = {{Py_tp_dealloc, statement_dealloc}, {Py_tp_methods, methods}, {0, NULL}};
PyType_Spec statement_spec = {
    "dqlite._library.Statement", sizeof(Statement), 0, Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};
