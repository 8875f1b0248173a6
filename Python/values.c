// Converts parameters, rows, and names between Python and the library.
#include "library.h"

struct cell {
    int type;
    union {
        int64_t integer;
        double real;
        size_t size;
    };
};

PyObject *convert_parameter(PyObject *parameter, int index, PyObject *adapt, Dqlite__Value *value) {
    bool is_basic = parameter == Py_None || PyLong_Check(parameter) || PyUnicode_Check(parameter) ||
                    PyFloat_Check(parameter) || PyBytes_Check(parameter);
    PyObject *object = is_basic ? Py_NewRef(parameter) : PyObject_CallFunction(adapt, "iO", index, parameter);
    if (!object) return NULL;
    *value = (Dqlite__Value)DQLITE__VALUE__INIT;
    Py_ssize_t size = 0;
    if (object == Py_None) {
        value->kind_case = DQLITE__VALUE__KIND_NULL;
        value->null = true;
    } else if (PyLong_Check(object)) {
        value->kind_case = DQLITE__VALUE__KIND_INTEGER;
        value->integer = PyLong_AsLongLong(object);
    } else if (PyFloat_Check(object)) {
        value->kind_case = DQLITE__VALUE__KIND_REAL;
        value->real = PyFloat_AsDouble(object);
    } else if (PyUnicode_Check(object)) {
        value->kind_case = DQLITE__VALUE__KIND_TEXT;
        value->text.data = (uint8_t *)PyUnicode_AsUTF8AndSize(object, &size);
        value->text.len = (size_t)size;
    } else {
        value->kind_case = DQLITE__VALUE__KIND_BLOB;
        PyBytes_AsStringAndSize(object, (char **)&value->blob.data, &size);
        value->blob.len = (size_t)size;
    }
    if (PyErr_Occurred()) Py_CLEAR(object);
    return object;
}

static inline void append(struct cells *cells, const void *bytes, size_t size) {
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

void copy_row(const dqlite_client_stmt *stmt, struct cells *cells) {
    for (int column = 0, count = dqlite_client_column_count(stmt); column < count; column++) {
        struct cell cell = {.type = dqlite_client_column_type(stmt, column)};
        bool has_bytes = cell.type == DQLITE_CLIENT_TEXT || cell.type == DQLITE_CLIENT_BLOB;
        const void *bytes = has_bytes ? dqlite_client_column_blob(stmt, column) : NULL;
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

PyObject *make_rows(const struct cells *cells, int column_count) {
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

PyObject *describe_columns(const dqlite_client_stmt *stmt) {
    int count = dqlite_client_column_count(stmt);
    if (count == 0) return Py_NewRef(Py_None);
    PyObject *columns = PyTuple_New(count), *none = Py_None;
    for (int index = 0; columns && index < count; index++) {
        const char *text = dqlite_client_column_name(stmt, index);
        PyObject *name = PyUnicode_DecodeUTF8(text, (Py_ssize_t)strlen(text), "replace");
        PyObject *column = name ? PyTuple_Pack(7, name, none, none, none, none, none, none) : NULL;
        Py_XDECREF(name);
        if (!column || PyTuple_SetItem(columns, index, column) != 0) Py_CLEAR(columns);
    }
    return columns;
}
