// Decodes responses, within a limit on their memory.
//
// protobuf-c allocates each value of a result, which would take most of a client's time. So this file reads the values
// into one block, and leaves the other fields to protobuf-c. It knows only the encoding that nodes use, and gives
// protobuf-c the whole message if that has any other.
#include "internal.h"

// The wire types of protobuf, and the tags of the fields that this file reads.
enum { VARINT = 0, FIXED64 = 1, BYTES = 2 };
enum {
    ROWS_TAG = 27 << 3 | BYTES,
    VALUES_TAG = 2 << 3 | BYTES,
    INTEGER_TAG = DQLITE__VALUE__KIND_INTEGER << 3 | VARINT,
    REAL_TAG = DQLITE__VALUE__KIND_REAL << 3 | FIXED64,
    TEXT_TAG = DQLITE__VALUE__KIND_TEXT << 3 | BYTES,
    BLOB_TAG = DQLITE__VALUE__KIND_BLOB << 3 | BYTES,
    NULL_TAG = DQLITE__VALUE__KIND_NULL << 3 | VARINT,
};
// The most bytes of a varint.
enum { TAG_SIZE = 2, LENGTH_SIZE = 4, NUMBER_SIZE = 10 };

// Adds a NUL to each allocation, so that programs can use text as a C string without a copy.
static void *allocate(void *context, size_t size) {
    enum { OVERHEAD = 16 };
    struct dqlc_budget *budget = context;
    if (budget->bytes < OVERHEAD || size > budget->bytes - OVERHEAD) return NULL;
    budget->bytes -= size + OVERHEAD;
    char *bytes = malloc(size + 1);
    if (bytes) bytes[size] = 0;
    if (!bytes) budget->is_out_of_memory = true;
    return bytes;
}

static void deallocate(void *context, void *bytes) {
    (void)context;
    free(bytes);
}

static void *
unpack(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size, struct dqlc_budget *budget) {
    ProtobufCAllocator allocator = {allocate, deallocate, budget};
    return protobuf_c_message_unpack(type, &allocator, size, bytes);
}

// Bytes that are still to be read.
struct span {
    const uint8_t *start, *end;
};

static size_t size_of(struct span span) {
    return (size_t)(span.end - span.start);
}

static inline bool read_varint(struct span *span, int limit, uint64_t *number) {
    *number = 0;
    for (int index = 0; index < limit && span->start < span->end; index++) {
        uint8_t byte = *span->start++;
        *number |= (uint64_t)(byte & 0x7f) << 7 * index;
        if (byte < 0x80) return true;
    }
    return false;
}

// Reads a length, and so many bytes.
static inline bool read_bytes(struct span *span, struct span *bytes) {
    uint64_t size;
    if (!read_varint(span, LENGTH_SIZE, &size) || size > size_of(*span)) return false;
    *bytes = (struct span){span->start, span->start + size};
    span->start = bytes->end;
    return true;
}

// Skips to the start of the first field with this tag. Returns false unless it finds one.
static bool find_field(struct span *span, uint64_t wanted) {
    for (;;) {
        struct span rest = *span, bytes;
        uint64_t tag, number;
        if (!read_varint(&rest, TAG_SIZE, &tag)) return false;
        if (tag == wanted) return true;
        bool is_known = (tag & 7) == VARINT ? read_varint(&rest, NUMBER_SIZE, &number)
                                            : (tag & 7) == BYTES && read_bytes(&rest, &bytes);
        if (!is_known) return false;
        *span = rest;
    }
}

// Reads the next field if it is a value, and otherwise leaves the span unchanged.
static inline bool next_value(struct span *span, struct span *fields) {
    if (span->start == span->end || *span->start != VALUES_TAG) return false;
    struct span rest = {span->start + 1, span->end};
    if (!read_bytes(&rest, fields)) return false;
    *span = rest;
    return true;
}

// Reads a value with at most one field. Its text or blob then points into `fields`.
static inline bool read_value(struct span fields, Dqlite__Value *value) {
    *value = (Dqlite__Value)DQLITE__VALUE__INIT;
    if (fields.start == fields.end) return true;
    uint8_t tag = *fields.start++;
    value->kind_case = (Dqlite__Value__KindCase)(tag >> 3);
    uint64_t number = 0;
    struct span bytes;
    switch (tag) {
    case INTEGER_TAG:
        if (!read_varint(&fields, NUMBER_SIZE, &number)) return false;
        value->integer = (int64_t)(number >> 1) ^ -(int64_t)(number & 1);
        return fields.start == fields.end;
    case REAL_TAG:
        if (size_of(fields) != sizeof number) return false;
        for (int index = 0; index < 8; index++) number |= (uint64_t)fields.start[index] << 8 * index;
        memcpy(&value->real, &number, sizeof number);
        return true;
    case TEXT_TAG:
    case BLOB_TAG:
        if (!read_bytes(&fields, &bytes)) return false;
        // The two kinds share their place in the union.
        value->text = (ProtobufCBinaryData){size_of(bytes), (uint8_t *)bytes.start};
        return fields.start == fields.end;
    case NULL_TAG:
        value->null = true;
        return size_of(fields) == 1 && *fields.start == 1;
    default:
        return false;
    }
}

// Gives `rows` the values that fill `encoded`. Their block has the values, a pointer to each, and a copy of `encoded`.
static bool add_values(Dqlite__RowsResponse *rows, struct span encoded, size_t count, struct dqlc_budget *budget) {
    size_t overhead = sizeof(Dqlite__Value) + sizeof(Dqlite__Value *), size = size_of(encoded);
    Dqlite__Value *values = count <= budget->bytes / overhead ? allocate(budget, count * overhead + size) : NULL;
    if (!values) return false;
    Dqlite__Value **pointers = (Dqlite__Value **)(values + count);
    uint8_t *copy = memcpy(pointers + count, encoded.start, size);
    struct span rest = encoded, fields;
    for (size_t index = 0; next_value(&rest, &fields); index++) {
        Dqlite__Value *value = pointers[index] = &values[index];
        if (!read_value(fields, value)) {
            free(values);
            return false;
        }
        if (value->kind_case == DQLITE__VALUE__KIND_TEXT || value->kind_case == DQLITE__VALUE__KIND_BLOB) {
            value->text.data = copy + (value->text.data - encoded.start);
            // This replaces the tag of the next value.
            value->text.data[value->text.len] = 0;
        }
    }
    rows->n_values = count;
    rows->values = pointers;
    return true;
}

// Returns NULL unless the message has values, and they follow each other.
static Dqlite__RowsResponse *read_rows(struct span message, struct dqlc_budget *budget) {
    struct span after = message, fields;
    if (!find_field(&after, VALUES_TAG)) return NULL;
    struct span before = {message.start, after.start};
    size_t count = 0;
    while (next_value(&after, &fields)) count++;

    size_t size = size_of(before) + size_of(after);
    uint8_t *others = count > 0 ? malloc(size + 1) : NULL;
    if (!others) return NULL;
    memcpy(others, before.start, size_of(before));
    memcpy(others + size_of(before), after.start, size_of(after));
    Dqlite__RowsResponse *rows = unpack(&dqlite__rows_response__descriptor, others, size, budget);
    free(others);
    if (rows && rows->n_values == 0 && add_values(rows, (struct span){before.end, after.start}, count, budget)) {
        return rows;
    }
    dqlc_rows_free(rows);
    return NULL;
}

Dqlite__RowsResponse *dqlc_rows_decode(const uint8_t *bytes, size_t size, struct dqlc_budget *budget) {
    struct dqlc_budget earlier = *budget;
    Dqlite__RowsResponse *rows = size > 0 ? read_rows((struct span){bytes, bytes + size}, budget) : NULL;
    if (rows) return rows;
    *budget = earlier;
    return unpack(&dqlite__rows_response__descriptor, bytes, size, budget);
}

Dqlite__Response *dqlc_response_decode(const uint8_t *bytes, size_t size, struct dqlc_budget *budget) {
    struct span rest = {bytes, bytes + size}, body;
    bool has_rows = find_field(&rest, ROWS_TAG);
    size_t header_size = size - size_of(rest);
    uint64_t tag;
    if (has_rows && read_varint(&rest, TAG_SIZE, &tag) && read_bytes(&rest, &body) && rest.start == rest.end) {
        Dqlite__Response *response = unpack(&dqlite__response__descriptor, bytes, header_size, budget);
        if (response && response->body_case == DQLITE__RESPONSE__BODY__NOT_SET) {
            response->body_case = DQLITE__RESPONSE__BODY_ROWS;
            if ((response->rows = dqlc_rows_decode(body.start, size_of(body), budget))) return response;
            dqlc_response_free(response);
            return NULL;
        }
        dqlc_response_free(response);
    }
    return unpack(&dqlite__response__descriptor, bytes, size, budget);
}

// A value of protobuf-c cannot end where the pointers begin, because allocate() puts a NUL after it.
bool dqlc_rows_have_block(const Dqlite__RowsResponse *rows) {
    return rows->n_values > 0 && (void *)(rows->values[rows->n_values - 1] + 1) == (void *)rows->values;
}

// Takes the block out of the rows, so that protobuf-c can free the rest.
static void free_block(Dqlite__RowsResponse *rows) {
    if (!rows || !dqlc_rows_have_block(rows)) return;
    Dqlite__Value *values = rows->values[0];
    for (size_t index = 0; index < rows->n_values; index++) {
        // The only unknown field of such a value is the text of its number. See columns.c.
        ProtobufCMessageUnknownField *field = values[index].base.unknown_fields;
        if (!field) continue;
        free(field->data);
        free(field);
    }
    free(values);
    rows->n_values = 0;
    rows->values = NULL;
}

void dqlc_rows_free(Dqlite__RowsResponse *rows) {
    free_block(rows);
    if (rows) dqlite__rows_response__free_unpacked(rows, NULL);
}

void dqlc_response_free(Dqlite__Response *response) {
    if (!response) return;
    if (response->body_case == DQLITE__RESPONSE__BODY_ROWS) free_block(response->rows);
    dqlite__response__free_unpacked(response, NULL);
}
