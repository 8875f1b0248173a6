// The columns of a result, and the values of its current row.
#include "internal.h"

int dqlite_client_column_count(const dqlite_client_stmt *stmt) {
    return (int)stmt->column_count;
}

static const char *string_of(const ProtobufCBinaryData *bytes) {
    return bytes->len > 0 ? (const char *)bytes->data : "";
}

const char *dqlite_client_column_name(const dqlite_client_stmt *stmt, int column) {
    return column >= 0 && (size_t)column < stmt->column_count ? string_of(&stmt->columns[column]) : NULL;
}

const char *dqlite_client_column_decltype(const dqlite_client_stmt *stmt, int column) {
    bool has_type = column >= 0 && (size_t)column < stmt->type_count && stmt->types[column].len > 0;
    return has_type ? string_of(&stmt->types[column]) : NULL;
}

static const Dqlite__Value *value_of(const dqlite_client_stmt *stmt, int column) {
    static const Dqlite__Value null = DQLITE__VALUE__INIT;
    if (!stmt->part || column < 0 || (size_t)column >= stmt->column_count) return &null;
    return stmt->part->rows->values[stmt->position + (size_t)column];
}

int dqlite_client_column_type(const dqlite_client_stmt *stmt, int column) {
    // The protocol also numbers the types as SQLite does.
    Dqlite__Value__KindCase kind = value_of(stmt, column)->kind_case;
    return kind == DQLITE__VALUE__KIND__NOT_SET ? DQLITE_CLIENT_NULL : (int)kind;
}

int64_t dqlite_client_column_int64(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    if (value->kind_case == DQLITE__VALUE__KIND_INTEGER) return value->integer;
    if (value->kind_case != DQLITE__VALUE__KIND_REAL) return 0;
    if (value->real > -0x1p63 && value->real < 0x1p63) return (int64_t)value->real;
    return value->real > 0 ? INT64_MAX : value->real < 0 ? INT64_MIN : 0;
}

double dqlite_client_column_double(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    if (value->kind_case == DQLITE__VALUE__KIND_INTEGER) return (double)value->integer;
    return value->kind_case == DQLITE__VALUE__KIND_REAL ? value->real : 0;
}

static const ProtobufCBinaryData *bytes_of(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    if (value->kind_case == DQLITE__VALUE__KIND_TEXT) return &value->text;
    return value->kind_case == DQLITE__VALUE__KIND_BLOB ? &value->blob : NULL;
}

const char *dqlite_client_column_text(const dqlite_client_stmt *stmt, int column) {
    const ProtobufCBinaryData *bytes = bytes_of(stmt, column);
    return bytes ? string_of(bytes) : NULL;
}

const void *dqlite_client_column_blob(const dqlite_client_stmt *stmt, int column) {
    return dqlite_client_column_text(stmt, column);
}

int64_t dqlite_client_column_size(const dqlite_client_stmt *stmt, int column) {
    const ProtobufCBinaryData *bytes = bytes_of(stmt, column);
    return bytes ? (int64_t)bytes->len : 0;
}
