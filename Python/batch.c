// Batches. Python keeps each statement as an encoded BatchStatement, which no later change of its parameters affects.
#include "library.h"

// The limit of a node.
enum { MAXIMUM_PARAMETERS = 32766 };

// Returns a number that the index of no valid parameter exceeds. It may be too large, and so needs no tokens.
static size_t bound_of_parameters(const char *sql) {
    size_t bound = 0;
    for (; bound < MAXIMUM_PARAMETERS && (sql = strpbrk(sql, "?$@:#")); sql++) {
        size_t number = *sql == '?' ? strtoul(sql + 1, NULL, 10) : 0;
        bound = number > bound ? number : bound + 1;
    }
    return bound < MAXIMUM_PARAMETERS ? bound : MAXIMUM_PARAMETERS;
}

PyObject *find_parameters(PyObject *Py_UNUSED(module), PyObject *arguments) {
    const char *sql;
    if (!PyArg_ParseTuple(arguments, "s", &sql)) return NULL;
    size_t bound = bound_of_parameters(sql);
    if (bound == 0) return PyTuple_New(0);
    char **texts = calloc(bound, sizeof *texts);
    int count = texts ? dqlc_sql_name_parameters(sql, texts, bound) : -1;
    PyObject *names = count < 0 ? PyErr_NoMemory() : PyTuple_New(count);
    for (int index = 0; names && index < count; index++) {
        PyObject *name = Py_BuildValue("z", texts[index]);
        if (!name || PyTuple_SetItem(names, index, name) != 0) Py_CLEAR(names);
    }
    for (size_t index = 0; texts && index < bound; index++) free(texts[index]);
    free(texts);
    return names;
}

static PyObject *encode(const Dqlite__BatchStatement *statement) {
    PyObject *bytes = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)dqlite__batch_statement__get_packed_size(statement));
    if (bytes) dqlite__batch_statement__pack(statement, (uint8_t *)PyBytes_AsString(bytes));
    return bytes;
}

PyObject *pack_statement(PyObject *Py_UNUSED(module), PyObject *arguments) {
    Dqlite__BatchStatement statement = DQLITE__BATCH_STATEMENT__INIT;
    PyObject *parameters, *adapt;
    long long required;
    if (!PyArg_ParseTuple(arguments, "sO!LO", &statement.sql, &PyTuple_Type, &parameters, &required, &adapt))
        return NULL;
    if (required != DQLITE_CLIENT_ANY_CHANGES) {
        statement.optional_required_changes_case = DQLITE__BATCH_STATEMENT__OPTIONAL_REQUIRED_CHANGES_REQUIRED_CHANGES;
        statement.required_changes = (uint64_t)required;
    }
    int count = (int)PyTuple_Size(parameters);
    statement.n_parameters = (size_t)count;
    Dqlite__Value *values = malloc(((size_t)count + 1) * sizeof *values);
    statement.parameters = malloc(((size_t)count + 1) * sizeof *statement.parameters);
    PyObject *owners = values && statement.parameters ? PyTuple_New(count) : PyErr_NoMemory();
    for (int index = 0; owners && index < count; index++) {
        statement.parameters[index] = &values[index];
        PyObject *owner = convert_parameter(PyTuple_GetItem(parameters, index), index + 1, adapt, &values[index]);
        if (!owner || PyTuple_SetItem(owners, index, owner) != 0) Py_CLEAR(owners);
    }
    PyObject *bytes = owners ? encode(&statement) : NULL;
    Py_XDECREF(owners);
    free(statement.parameters);
    free(values);
    return bytes;
}

bool add_statements(Client *self, dqlite_client_batch *batch, PyObject *statements) {
    for (Py_ssize_t index = 0; index < PyList_Size(statements); index++) {
        char *bytes;
        Py_ssize_t size;
        if (PyBytes_AsStringAndSize(PyList_GetItem(statements, index), &bytes, &size) != 0 ||
            !client_succeeded(self, dqlc_batch_add_packed(batch, (const uint8_t *)bytes, (size_t)size))) {
            return false;
        }
    }
    return !PyErr_Occurred();
}

// Begins a call like client_enter(), and returns a batch with the statements, or NULL.
static dqlite_client_batch *enter_with_batch(Client *self, PyObject *statements) {
    dqlite_client_batch *batch;
    if (!client_check(self) || !client_succeeded(self, dqlite_client_batch_new(self->client, &batch))) return NULL;
    if (add_statements(self, batch, statements) && client_enter(self)) return batch;
    dqlite_client_batch_free(batch);
    return NULL;
}

static PyObject *make_result(dqlite_client_batch *batch, int index) {
    struct cells cells = {0};
    for (int64_t row = 0; row < dqlite_client_batch_row_count(batch, index); row++) {
        copy_row(dqlite_client_batch_row(batch, index, row), &cells);
    }
    const dqlite_client_stmt *columns = dqlc_batch_columns(batch, index);
    PyObject *rows = make_rows(&cells, dqlite_client_column_count(columns));
    free(cells.bytes);
    if (!rows) return NULL;
    long long changes = dqlite_client_batch_changes(batch, index);
    long long rowid = dqlite_client_batch_last_insert_rowid(batch, index);
    return Py_BuildValue("NNLL", rows, describe_columns(columns), changes, rowid);
}

PyObject *leave_with_results(Client *self, dqlite_client_batch *batch, int status) {
    PyObject *results = client_leave(self, status) ? PyList_New(0) : NULL;
    for (int index = 0; results && (size_t)index < dqlc_batch_count(batch); index++) {
        PyObject *result = make_result(batch, index);
        if (!result || PyList_Append(results, result) != 0) Py_CLEAR(results);
        Py_XDECREF(result);
    }
    dqlite_client_batch_free(batch);
    return results;
}

PyObject *client_run_batch(Client *self, PyObject *statements) {
    dqlite_client_batch *batch = enter_with_batch(self, statements);
    return batch ? leave_with_results(self, batch, dqlite_client_batch_run(batch)) : NULL;
}

static bool has_transparent_batches(const dqlite_client *client) {
    return client->link && client->link->has_transparent_batches;
}

static bool can_run_rows(const dqlite_client *client) {
    return dqlite_client_transaction_state(client) == DQLITE_CLIENT_TRANSACTION_OPEN && has_transparent_batches(client);
}

PyObject *client_can_batch_rows(Client *self, PyObject *Py_UNUSED(none)) {
    return client_check(self) ? PyBool_FromLong(has_transparent_batches(self->client)) : NULL;
}

// Runs the items of executemany(), and adds up their changes.
static int run_rows(dqlite_client *client, dqlite_client_batch *batch, long long *changes) {
    int status = dqlc_enter(client), count = (int)dqlc_batch_count(batch);
    if (status != DQLITE_CLIENT_OK) return status;
    // One by one, each item would have the time of a call.
    client->call.deadline += (count - 1) * client->options[DQLITE_CLIENT_CALL_TIMEOUT_MS];
    struct dqlc_counts counts = dqlc_current_counts(client);
    status = dqlc_batch_run(batch, (struct dqlc_reads){0});
    if (status == DQLITE_CLIENT_OK) {
        for (int index = 0; index < count; index++) *changes += dqlite_client_batch_changes(batch, index);
        dqlc_note_changes(
            client, dqlite_client_batch_changes(batch, count - 1),
            dqlite_client_batch_last_insert_rowid(batch, count - 1));
    } else if (can_run_rows(client) && client->error.outcome == DQLITE_CLIENT_NOT_COMMITTED) {
        // The rollback to a savepoint has left the counts of the undone items.
        dqlc_set_counts(client, &counts);
    }
    return status;
}

PyObject *client_run_rows(Client *self, PyObject *statements) {
    if (!client_check(self)) return NULL;
    if (!can_run_rows(self->client)) return Py_NewRef(Py_None);
    dqlite_client_batch *batch = enter_with_batch(self, statements);
    if (!batch) return NULL;
    long long changes = 0;
    int status = run_rows(self->client, batch, &changes);
    dqlite_client_batch_free(batch);
    client_end_call(self, status);
    if (status != DQLITE_CLIENT_OK) return client_error(self, status);
    return PyErr_Occurred() ? NULL : PyLong_FromLongLong(changes);
}
