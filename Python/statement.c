// The type Statement: its parameters and its rows.
#include "library.h"

#include <stdlib.h>
#include <string.h>

// A fetch ends with the row that exceeds this number of bytes.
enum { FETCH_SIZE = 256 << 10 };

typedef struct {
    PyObject ob_base;
    Client *owner;
    struct handle *handle;
} Statement;

// Copies of values, each of which is a cell and its bytes. With them, a thread needs the GIL only once for many rows.
struct cells {
    char *bytes;
    size_t size, capacity;
    bool lacks_memory;
};

struct cell {
    int type;
    union {
        int64_t integer;
        double real;
        size_t size;
    };
};

PyObject *statement_new(PyObject *type, Client *owner, const char *sql) {
    Statement *self = (Statement *)PyType_GenericAlloc((PyTypeObject *)type, 0);
    if (!self) return NULL;
    self->owner = (Client *)Py_NewRef((PyObject *)owner);
    if (!(self->handle = calloc(1, sizeof *self->handle))) PyErr_NoMemory();
    if (!self->handle || !client_enter(owner) ||
        !client_leave(owner, dqlite_client_prepare(owner->client, sql, &self->handle->stmt))) {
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

static PyObject *statement_parameter_names(Statement *self, PyObject *Py_UNUSED(none)) {
    int count = dqlite_client_parameter_count(self->handle->stmt);
    PyObject *names = PyTuple_New(count);
    for (int index = 0; names && index < count; index++) {
        PyObject *name = Py_BuildValue("z", dqlite_client_parameter_name(self->handle->stmt, index + 1));
        if (!name || PyTuple_SetItem(names, index, name) != 0) Py_CLEAR(names);
    }
    return names;
}

static bool is_basic(PyObject *value) {
    return value == Py_None || PyLong_Check(value) || PyUnicode_Check(value) || PyFloat_Check(value) ||
           PyBytes_Check(value);
}

// Runs no Python code unless it fails.
static bool bind_basic(Statement *self, int index, PyObject *value) {
    dqlite_client_stmt *stmt = self->handle->stmt;
    int status;
    if (value == Py_None) {
        status = dqlite_client_bind_null(stmt, index);
    } else if (PyLong_Check(value)) {
        status = dqlite_client_bind_int64(stmt, index, PyLong_AsLongLong(value));
    } else if (PyFloat_Check(value)) {
        status = dqlite_client_bind_double(stmt, index, PyFloat_AsDouble(value));
    } else if (PyUnicode_Check(value)) {
        Py_ssize_t size = 0;
        const char *text = PyUnicode_AsUTF8AndSize(value, &size);
        status = dqlite_client_bind_text(stmt, index, text, size);
    } else {
        const char *bytes = PyBytes_AsString(value);
        if (!bytes) return false;
        status = dqlite_client_bind_blob(stmt, index, bytes, PyBytes_Size(value));
    }
    return client_succeeded(self->owner, status);
}

static bool bind_value(Statement *self, int index, PyObject *value) {
    value = is_basic(value) ? Py_NewRef(value) : PyObject_CallFunction(self->owner->adapt, "iO", index, value);
    bool is_bound = value && client_check(self->owner) && bind_basic(self, index, value);
    Py_XDECREF(value);
    return is_bound;
}

static void append(struct cells *cells, const void *bytes, size_t size) {
    if (cells->size + size > cells->capacity) {
        size_t capacity = 2 * cells->capacity + size + 512;
        char *larger = realloc(cells->bytes, capacity);
        if (!larger) {
            cells->lacks_memory = true;
            return;
        }
        cells->bytes = larger;
        cells->capacity = capacity;
    }
    memcpy(cells->bytes + cells->size, bytes, size);
    cells->size += size;
}

static void copy_row(const dqlite_client_stmt *stmt, struct cells *cells) {
    for (int column = 0, count = dqlite_client_column_count(stmt); column < count; column++) {
        struct cell cell = {.type = dqlite_client_column_type(stmt, column)};
        const void *bytes = dqlite_client_column_blob(stmt, column);
        if (cell.type == DQLITE_CLIENT_INTEGER) cell.integer = dqlite_client_column_int64(stmt, column);
        if (cell.type == DQLITE_CLIENT_FLOAT) cell.real = dqlite_client_column_double(stmt, column);
        if (bytes) cell.size = (size_t)dqlite_client_column_size(stmt, column);
        append(cells, &cell, sizeof cell);
        if (bytes) append(cells, bytes, cell.size);
    }
}

static PyObject *take_value(const char **position) {
    struct cell cell;
    memcpy(&cell, *position, sizeof cell);
    const char *bytes = *position += sizeof cell;
    if (cell.type == DQLITE_CLIENT_INTEGER) return PyLong_FromLongLong(cell.integer);
    if (cell.type == DQLITE_CLIENT_FLOAT) return PyFloat_FromDouble(cell.real);
    if (cell.type == DQLITE_CLIENT_NULL) return Py_NewRef(Py_None);
    *position += cell.size;
    if (cell.type == DQLITE_CLIENT_TEXT) return PyUnicode_DecodeUTF8(bytes, (Py_ssize_t)cell.size, NULL);
    return PyBytes_FromStringAndSize(bytes, (Py_ssize_t)cell.size);
}

static PyObject *make_rows(const struct cells *cells, int column_count) {
    PyObject *rows = cells->lacks_memory ? PyErr_NoMemory() : PyList_New(0);
    for (const char *position = cells->bytes; rows && position && position < cells->bytes + cells->size;) {
        PyObject *row = PyTuple_New(column_count);
        for (int column = 0; row && column < column_count; column++) {
            PyObject *value = take_value(&position);
            if (!value || PyTuple_SetItem(row, column, value) != 0) Py_CLEAR(row);
        }
        if (!row || PyList_Append(rows, row) != 0) Py_CLEAR(rows);
        Py_XDECREF(row);
    }
    return rows;
}

// Unless `takes_lock` is None, the statement must run in a transaction.
static PyObject *fetch(Statement *self, PyObject *takes_lock) {
    if (!client_enter(self->owner)) return NULL;
    dqlite_client_stmt *stmt = self->handle->stmt;
    struct cells cells = {0};
    // A signal handler may have ended the transaction that was begun for the statement.
    bool begins = takes_lock != Py_None && !dqlite_client_transaction_state(self->owner->client);
    int status = begins ? begin_transaction(self->owner, takes_lock) : DQLITE_CLIENT_OK;
    while (status == DQLITE_CLIENT_OK ||
           (status == DQLITE_CLIENT_ROW && cells.size < FETCH_SIZE && !cells.lacks_memory)) {
        status = dqlite_client_step(stmt);
        if (status == DQLITE_CLIENT_ROW) copy_row(stmt, &cells);
    }
    // The cache of statements must not keep large values.
    if (status != DQLITE_CLIENT_ROW) dqlite_client_clear_bindings(stmt);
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

static PyObject *statement_description(Statement *self, PyObject *Py_UNUSED(none)) {
    int count = dqlite_client_column_count(self->handle->stmt);
    if (count == 0) return Py_NewRef(Py_None);
    PyObject *columns = PyTuple_New(count), *none = Py_None;
    for (int index = 0; columns && index < count; index++) {
        const char *text = dqlite_client_column_name(self->handle->stmt, index);
        PyObject *name = PyUnicode_DecodeUTF8(text, (Py_ssize_t)strlen(text), "replace");
        PyObject *column = name ? PyTuple_Pack(7, name, none, none, none, none, none, none) : NULL;
        Py_XDECREF(name);
        if (!column || PyTuple_SetItem(columns, index, column) != 0) Py_CLEAR(columns);
    }
    return columns;
}

static PyObject *statement_reset(Statement *self, PyObject *Py_UNUSED(none)) {
    if (!client_enter(self->owner)) return NULL;
    int status = dqlite_client_reset(self->handle->stmt);
    dqlite_client_clear_bindings(self->handle->stmt);
    return client_leave(self->owner, status) ? Py_NewRef(Py_None) : NULL;
}

static PyMethodDef methods[] = {
    {"parameter_names", (PyCFunction)statement_parameter_names, METH_NOARGS, NULL},
    {"start", (PyCFunction)statement_start, METH_VARARGS, NULL},
    {"fetch", (PyCFunction)statement_fetch, METH_NOARGS, NULL},
    {"description", (PyCFunction)statement_description, METH_NOARGS, NULL},
    {"reset", (PyCFunction)statement_reset, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot slots[] = {{Py_tp_dealloc, statement_dealloc}, {Py_tp_methods, methods}, {0, NULL}};
PyType_Spec statement_spec = {
    "dqlite._library.Statement", sizeof(Statement), 0, Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};
