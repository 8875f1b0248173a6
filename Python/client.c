// The type Client, and the module.
#include "library.h"

// The milliseconds for which a call keeps signal handlers waiting. As in sqlite3, a handler then runs after a short
// statement, where it can use the connection, and where its exception costs no transaction.
enum { SHORT_CALL = 500 };

static PyObject *statement_type;

static bool raise_error(PyObject *error) {
    if (error) PyErr_SetObject((PyObject *)Py_TYPE(error), error);
    Py_XDECREF(error);
    return false;
}

static bool refuse(Client *self, const char *message) {
    return raise_error(PyObject_CallFunction(self->make_error, "iy", DQLITE_CLIENT_MISUSE, message));
}

bool client_check(Client *self) {
    if (self->is_abandoned)
        return refuse(self, "another thread was using the connection during fork(); open a new one");
    if (!self->client) return refuse(self, "the connection is closed");
    return !self->is_busy || refuse(self, "a signal handler or a finalizer cannot use a connection during its call");
}

// A negative number is the result of a callback.
static bool is_error(int status) {
    return status > DQLITE_CLIENT_OK && status != DQLITE_CLIENT_ROW && status != DQLITE_CLIENT_DONE;
}

PyObject *client_error(Client *self, int status) {
    // A signal handler or a callback has raised this.
    if (PyErr_Occurred()) return NULL;
    const dqlite_client *client = self->client;
    return PyObject_CallFunction(
        self->make_error, "iyiiiiKi", status, dqlite_client_error_message(client),
        dqlite_client_error_sqlite_code(client), dqlite_client_error_outcome(client),
        dqlite_client_error_is_temporary(client), dqlite_client_error_is_overload(client),
        (unsigned long long)client->error.failed_statement,
        client->error.reason == DQLITE__FAILURE_REASON__FAILURE_REASON_FOREIGN_KEY_MISMATCH);
}

bool client_succeeded(Client *self, int status) {
    return is_error(status) ? raise_error(client_error(self, status)) : !PyErr_Occurred();
}

void finalize_handles(struct handle *handle) {
    for (struct handle *next; handle; handle = next) {
        next = handle->next;
        dqlite_client_finalize(handle->stmt);
        free(handle);
    }
}

static void release_gil(Client *self) {
    struct handle *dropped = self->dropped;
    self->dropped = NULL;
    self->is_busy = true;
    PyThreadState *thread = PyEval_SaveThread();
    finalize_handles(dropped);
    self->thread = thread;
    self->call_start = dqlc_now();
}

static void acquire_gil(Client *self) {
    PyEval_RestoreThread(self->thread);
    self->thread = NULL;
}

bool client_enter(Client *self) {
    if (!client_check(self)) return false;
    release_gil(self);
    return true;
}

// The exception of a handler stays set until the call returns.
static bool check_signals(Client *self) {
    bool has_raised = !PyErr_Occurred() && PyErr_CheckSignals() != 0;
    if (has_raised) self->was_signaled = true;
    return has_raised;
}

void client_end_call(Client *self, int status) {
    acquire_gil(self);
    // In a function, handlers that have waited for this call run here. Later, their exception would look like the
    // function's own, which a failover discards. They must not replace the client's error.
    self->is_busy = is_error(status);
    if (self->depth > 0) check_signals(self);
    self->is_busy = false;
}

bool client_leave(Client *self, int status) {
    client_end_call(self, status);
    return client_succeeded(self, status);
}

static int run_signal_handlers(void *context) {
    Client *self = context;
    if (!self->thread || dqlc_now() - self->call_start < SHORT_CALL) return 0;
    acquire_gil(self);
    bool has_raised = check_signals(self);
    self->thread = PyEval_SaveThread();
    return has_raised;
}

static PyObject *none_if(bool has_succeeded) {
    return has_succeeded ? Py_NewRef(Py_None) : NULL;
}

static void close_client(Client *self) {
    // After this, finalizing a statement waits for nothing.
    dqlite_client_close(self->client);
    self->client = NULL;
    finalize_handles(self->dropped);
    self->dropped = NULL;
}

void free_object(void *object) {
    PyObject *type = (PyObject *)Py_TYPE((PyObject *)object);
    PyObject_Free(object);
    Py_DECREF(type);
}

static void client_dealloc(Client *self) {
    if (!self->is_abandoned) close_client(self);
    Py_DECREF(self->make_error);
    Py_DECREF(self->adapt);
    free_object(self);
}

static PyObject *client_new(PyTypeObject *type, PyObject *arguments, PyObject *Py_UNUSED(keywords)) {
    const char *addresses, *database, *setup;
    int waits;
    PyObject *make_error, *adapt;
    if (!PyArg_ParseTuple(arguments, "ssspOO:connect", &addresses, &database, &setup, &waits, &make_error, &adapt)) {
        return NULL;
    }
    Client *self = (Client *)PyType_GenericAlloc(type, 0);
    if (!self) return NULL;
    self->make_error = Py_NewRef(make_error);
    self->adapt = Py_NewRef(adapt);
    int status = dqlite_client_open(addresses, database, &self->client);
    if (!status) status = dqlite_client_set_option(self->client, DQLITE_CLIENT_HEARTBEATS, 1);
    if (!status) status = dqlite_client_set_session_setup(self->client, setup);
    if (!status) {
        dqlite_client_set_interrupt_hook(self->client, run_signal_handlers, self);
        self->client->keeps_all_unread = true;
        self->client->gives_up_if_locked = !waits;
    }
    if (!client_succeeded(self, status)) Py_CLEAR(self);
    return (PyObject *)self;
}

static PyObject *client_set_timeout(Client *self, PyObject *arguments) {
    long long milliseconds;
    if (!PyArg_ParseTuple(arguments, "L", &milliseconds) || !client_check(self)) return NULL;
    int status = dqlite_client_set_option(self->client, DQLITE_CLIENT_CALL_TIMEOUT_MS, milliseconds);
    return none_if(client_succeeded(self, status));
}

static PyObject *client_set_tls(Client *self, PyObject *arguments) {
    const char *certificate, *key, *ca, *name;
    if (!PyArg_ParseTuple(arguments, "yyyz", &certificate, &key, &ca, &name) || !client_enter(self)) return NULL;
    return none_if(client_leave(self, dqlite_client_set_tls(self->client, certificate, key, ca, name)));
}

static PyObject *client_new_statement(Client *self, PyObject *arguments) {
    const char *sql;
    unsigned count;
    return PyArg_ParseTuple(arguments, "sI", &sql, &count) ? statement_new(statement_type, self, sql, count) : NULL;
}

static PyObject *client_run_script(Client *self, PyObject *arguments) {
    const char *sql;
    if (!PyArg_ParseTuple(arguments, "s", &sql) || !client_enter(self)) return NULL;
    return none_if(client_leave(self, dqlite_client_exec(self->client, sql)));
}

static PyObject *client_note_unsent(Client *self, PyObject *arguments) {
    const char *sql;
    if (!PyArg_ParseTuple(arguments, "s", &sql) || !client_check(self)) return NULL;
    dqlc_note_unsent_sql(self->client, sql);
    return Py_NewRef(Py_None);
}

int begin_transaction(Client *self, PyObject *takes_lock) {
    return dqlite_client_begin(self->client, takes_lock == Py_True ? DQLITE_CLIENT_IMMEDIATE : DQLITE_CLIENT_DEFERRED);
}

static PyObject *client_begin(Client *self, PyObject *takes_lock) {
    return none_if(client_enter(self) && client_leave(self, begin_transaction(self, takes_lock)));
}

static PyObject *client_commit(Client *self, PyObject *Py_UNUSED(none)) {
    return none_if(client_enter(self) && client_leave(self, dqlite_client_commit(self->client)));
}

static PyObject *client_rollback(Client *self, PyObject *Py_UNUSED(none)) {
    if (!client_enter(self)) return NULL;
    dqlite_client_rollback(self->client);
    return none_if(client_leave(self, DQLITE_CLIENT_OK));
}

static PyObject *client_reset_session(Client *self, PyObject *Py_UNUSED(none)) {
    return none_if(client_enter(self) && client_leave(self, dqlite_client_reset_session(self->client)));
}

struct callback {
    Client *owner;
    PyObject *function;
};

// `writes` is NULL unless the transaction is optimistic.
static int call_optimistic(dqlite_client *client, dqlite_client_batch *writes, void *context) {
    struct callback *callback = context;
    Client *self = callback->owner;
    acquire_gil(self);
    self->is_busy = false;
    self->depth++;
    PyObject *result = PyErr_Occurred() ? NULL : PyObject_CallNoArgs(callback->function);
    int status = result && result != Py_None ? DQLITE_CLIENT_OK : -1;
    if (status == DQLITE_CLIENT_OK && writes && !add_statements(self, writes, result)) {
        status = -1;
        Py_CLEAR(result);
    }
    // The function catches the program's own errors, so this is an exception of a signal handler, or one that ends the
    // program. It must pass the functions of outer calls too, and none of them may run again.
    if (!result) {
        self->was_signaled = true;
        dqlite_client_interrupt(client);
    }
    Py_XDECREF(result);
    self->depth--;
    release_gil(self);
    return status;
}

static int call_function(dqlite_client *client, void *context) {
    return call_optimistic(client, NULL, context);
}

static PyObject *client_transact(Client *self, PyObject *arguments) {
    struct callback callback = {self, NULL};
    const char *kind;
    int repeatable;
    if (!PyArg_ParseTuple(arguments, "Osp", &callback.function, &kind, &repeatable) || !client_enter(self)) return NULL;
    if (self->depth == 0) self->was_signaled = false;
    if (strcmp(kind, "optimistic") == 0) {
        dqlite_client_batch *writes;
        int status = dqlite_client_batch_new(self->client, &writes);
        if (!status && repeatable) {
            status = dqlite_client_optimistic_repeatable(self->client, writes, call_optimistic, &callback);
        } else if (!status) {
            status = dqlite_client_optimistic_once(self->client, writes, call_optimistic, &callback);
        }
        return leave_with_results(self, writes, status);
    }
    bool writes = strcmp(kind, "write") == 0;
    int status = dqlc_transact(self->client, writes, repeatable, call_function, &callback);
    return client_leave(self, status) ? PyList_New(0) : NULL;
}

static PyObject *client_was_signaled(Client *self, PyObject *Py_UNUSED(none)) {
    return PyBool_FromLong(self->was_signaled);
}

static PyObject *client_transaction_state(Client *self, PyObject *Py_UNUSED(none)) {
    return client_check(self) ? PyLong_FromLong(dqlite_client_transaction_state(self->client)) : NULL;
}

static PyObject *client_has_begun_with_lock(Client *self, PyObject *Py_UNUSED(none)) {
    if (!client_check(self)) return NULL;
    const struct dqlc_transaction *transaction = &self->client->transaction;
    return PyBool_FromLong(transaction->has_begun_with_lock && !transaction->is_snapshot);
}

static PyObject *client_may_have_temporary(Client *self, PyObject *Py_UNUSED(none)) {
    if (!client_check(self)) return NULL;
    const dqlite_client *client = self->client;
    bool is_set_up = client->link && client->link->session == client->session;
    const struct dqlc_contents *contents = &client->renewal.contents;
    return PyBool_FromLong(
        !is_set_up || contents->is_unknown || contents->temporary_version != 0 || contents->is_changing_temporary);
}

static PyObject *client_round_trip(Client *self, PyObject *Py_UNUSED(none)) {
    if (!client_check(self)) return NULL;
    return PyFloat_FromDouble(self->client->link ? (double)self->client->link->round_trip / 1000 : 0);
}

// The GIL keeps this function apart from close().
static PyObject *client_interrupt(Client *self, PyObject *Py_UNUSED(none)) {
    if (self->client) dqlite_client_interrupt(self->client);
    return Py_NewRef(Py_None);
}

static PyObject *client_close(Client *self, PyObject *Py_UNUSED(none)) {
    if (!self->client) return Py_NewRef(Py_None);
    if (!client_check(self)) return NULL;
    if (self->depth > 0) return none_if(refuse(self, "a callback cannot close its client"));
    close_client(self);
    return Py_NewRef(Py_None);
}

static PyObject *client_abandon(Client *self, PyObject *Py_UNUSED(none)) {
    self->client = NULL;
    self->is_abandoned = true;
    return Py_NewRef(Py_None);
}

static PyObject *scan(PyObject *Py_UNUSED(module), PyObject *arguments) {
    const char *sql;
    if (!PyArg_ParseTuple(arguments, "s", &sql)) return NULL;
    return Py_BuildValue("Os", dqlc_sql_scan(sql).only_reads ? Py_True : Py_False, dqlc_sql_skip_statement(sql));
}

static PyObject *first_token(PyObject *Py_UNUSED(module), PyObject *text) {
    Py_ssize_t length;
    const char *sql = PyUnicode_AsUTF8AndSize(text, &length);
    if (!sql) return NULL;
    size_t size;
    const char *token = dqlc_sql_first_token(sql, &size);
    // The tokenizer stops at a NUL, but the rest must not vanish silently.
    if (size == 0 && token < sql + length) size = 1;
    return PyUnicode_DecodeUTF8(token, (Py_ssize_t)size, NULL);
}

static PyMethodDef client_methods[] = {
    {"set_timeout", (PyCFunction)client_set_timeout, METH_VARARGS, NULL},
    {"set_tls", (PyCFunction)client_set_tls, METH_VARARGS, NULL},
    {"new_statement", (PyCFunction)client_new_statement, METH_VARARGS, NULL},
    {"run_script", (PyCFunction)client_run_script, METH_VARARGS, NULL},
    {"note_unsent", (PyCFunction)client_note_unsent, METH_VARARGS, NULL},
    {"run_batch", (PyCFunction)client_run_batch, METH_O, NULL},
    {"can_batch_rows", (PyCFunction)client_can_batch_rows, METH_NOARGS, NULL},
    {"run_rows", (PyCFunction)client_run_rows, METH_O, NULL},
    {"begin", (PyCFunction)client_begin, METH_O, NULL},
    {"commit", (PyCFunction)client_commit, METH_NOARGS, NULL},
    {"rollback", (PyCFunction)client_rollback, METH_NOARGS, NULL},
    {"reset_session", (PyCFunction)client_reset_session, METH_NOARGS, NULL},
    {"transact", (PyCFunction)client_transact, METH_VARARGS, NULL},
    {"was_signaled", (PyCFunction)client_was_signaled, METH_NOARGS, NULL},
    {"transaction_state", (PyCFunction)client_transaction_state, METH_NOARGS, NULL},
    {"has_begun_with_lock", (PyCFunction)client_has_begun_with_lock, METH_NOARGS, NULL},
    {"may_have_temporary", (PyCFunction)client_may_have_temporary, METH_NOARGS, NULL},
    {"round_trip", (PyCFunction)client_round_trip, METH_NOARGS, NULL},
    {"interrupt", (PyCFunction)client_interrupt, METH_NOARGS, NULL},
    {"close", (PyCFunction)client_close, METH_NOARGS, NULL},
    {"abandon", (PyCFunction)client_abandon, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot client_slots[] = {
    {Py_tp_new, client_new}, {Py_tp_dealloc, client_dealloc}, {Py_tp_methods, client_methods}, {0, NULL}};
static PyType_Spec client_spec = {"dqlite._library.Client", sizeof(Client), 0, Py_TPFLAGS_DEFAULT, client_slots};

static PyMethodDef functions[] = {
    {"scan", scan, METH_VARARGS, NULL},
    {"first_token", first_token, METH_O, NULL},
    {"find_parameters", find_parameters, METH_VARARGS, NULL},
    {"pack", pack_statement, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyModuleDef definition = {
    PyModuleDef_HEAD_INIT, .m_name = "dqlite._library", .m_size = -1, .m_methods = functions};

static bool add_constants(PyObject *module) {
#define ADD(name) (PyModule_AddIntConstant(module, #name, DQLITE_CLIENT_##name) == 0)
    return ADD(ERROR) && ADD(MISUSE) && ADD(TOO_BIG) && ADD(SESSION_LOST) && ADD(NOT_COMMITTED) && ADD(COMMITTED) &&
           ADD(OUTCOME_UNKNOWN) && ADD(TRANSACTION_OPEN) && ADD(TRANSACTION_LOST) && ADD(ANY_CHANGES) &&
           ADD(UNEXPECTED_CHANGES) && PyModule_AddIntConstant(module, "MAXIMUM_BATCH", DQLC_MAXIMUM_BATCH) == 0 &&
           PyModule_AddIntConstant(module, "CHANGED_READ", DQLC_CHANGED_READ) == 0;
#undef ADD
}

PyMODINIT_FUNC PyInit__library(void) {
    PyObject *module = PyModule_Create(&definition);
    PyObject *client_type = module ? PyType_FromSpec(&client_spec) : NULL;
    statement_type = client_type ? PyType_FromSpec(&statement_spec) : NULL;
    if (!statement_type || PyModule_AddObjectRef(module, "Client", client_type) != 0 ||
        PyModule_AddObjectRef(module, "Statement", statement_type) != 0 ||
        PyModule_AddStringConstant(module, "version", dqlite_client_version()) != 0 || !add_constants(module)) {
        Py_CLEAR(module);
    }
    Py_XDECREF(client_type);
    return module;
}
