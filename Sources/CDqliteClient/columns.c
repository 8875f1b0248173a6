// The columns of a result, and the values of its current row.
#include "internal.h"

#include <stdio.h>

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

// Returns NULL if there is no such row or column.
static Dqlite__Value *value_of(const dqlite_client_stmt *stmt, int column) {
    if (!stmt->part || column < 0 || (size_t)column >= stmt->column_count) return NULL;
    return stmt->part->rows->values[stmt->position + (size_t)column];
}

static int type_of(const Dqlite__Value *value) {
    // The protocol also numbers the types as SQLite does.
    return !value || value->kind_case == DQLITE__VALUE__KIND__NOT_SET ? DQLITE_CLIENT_NULL : (int)value->kind_case;
}

int dqlite_client_column_type(const dqlite_client_stmt *stmt, int column) {
    return type_of(value_of(stmt, column));
}

// Returns the text of a number, or NULL without memory. The value keeps it as an unknown field, which is freed with
// the row. No field from a node can pass for it, because each of those has a length.
static const char *text_of_number(Dqlite__Value *value) {
    ProtobufCMessage *message = &value->base;
    ProtobufCMessageUnknownField *fields = message->unknown_fields;
    unsigned count = message->n_unknown_fields;
    if (count > 0 && fields[count - 1].len == 0) {
        return (const char *)fields[count - 1].data;
    }
    char *text = malloc(DQLC_NUMBER_SIZE);
    if (!text || !(fields = realloc(fields, (count + 1) * sizeof *fields))) {
        free(text);
        return NULL;
    }
    if (value->kind_case == DQLITE__VALUE__KIND_REAL) {
        dqlc_text_of_real(value->real, text);
    } else {
        snprintf(text, DQLC_NUMBER_SIZE, "%lld", (long long)value->integer);
    }
    fields[count] = (ProtobufCMessageUnknownField){.data = (uint8_t *)text};
    message->unknown_fields = fields;
    message->n_unknown_fields++;
    return text;
}

int64_t dqlite_client_column_int64(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    switch (type_of(value)) {
    case DQLITE_CLIENT_INTEGER:
        return value->integer;
    case DQLITE_CLIENT_FLOAT:
        if (value->real > -0x1p63 && value->real < 0x1p63) return (int64_t)value->real;
        return value->real > 0 ? INT64_MAX : value->real < 0 ? INT64_MIN : 0;
    case DQLITE_CLIENT_NULL:
        return 0;
    default:
        return strtoll(dqlite_client_column_text(stmt, column), NULL, 10);
    }
}

double dqlite_client_column_double(const dqlite_client_stmt *stmt, int column) {
    const Dqlite__Value *value = value_of(stmt, column);
    switch (type_of(value)) {
    case DQLITE_CLIENT_INTEGER:
        return (double)value->integer;
    case DQLITE_CLIENT_FLOAT:
        return value->real;
    case DQLITE_CLIENT_NULL:
        return 0;
    default:
        return dqlc_real_of_text(dqlite_client_column_text(stmt, column));
    }
}

static const ProtobufCBinaryData *bytes_of(const Dqlite__Value *value) {
    if (type_of(value) == DQLITE_CLIENT_TEXT) return &value->text;
    return type_of(value) == DQLITE_CLIENT_BLOB ? &value->blob : NULL;
}

const char *dqlite_client_column_text(const dqlite_client_stmt *stmt, int column) {
    Dqlite__Value *value = value_of(stmt, column);
    if (type_of(value) == DQLITE_CLIENT_NULL) return NULL;
    const ProtobufCBinaryData *bytes = bytes_of(value);
    return bytes ? string_of(bytes) : text_of_number(value);
}

const void *dqlite_client_column_blob(const dqlite_client_stmt *stmt, int column) {
    return dqlite_client_column_text(stmt, column);
}

int64_t dqlite_client_column_size(const dqlite_client_stmt *stmt, int column) {
    const ProtobufCBinaryData *bytes = bytes_of(value_of(stmt, column));
    if (bytes) return (int64_t)bytes->len;
    const char *text = dqlite_client_column_text(stmt, column);
    return text ? (int64_t)strlen(text) : 0;
}
