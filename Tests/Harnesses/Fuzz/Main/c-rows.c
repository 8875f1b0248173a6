// Compares the C client's reader of rows with protobuf-c. See scripts/fuzz. Tests/CClient/decoding.c runs this too.
#include "../../../../Sources/CDqliteClient/internal.h"

static void require(bool condition) {
    if (!condition) abort();
}

// Both must be invalid, or have the same encoding, which includes unknown fields.
static void compare(const void *actual, ProtobufCMessage *expected) {
    require(!actual == !expected);
    if (!expected) return;
    size_t size = protobuf_c_message_get_packed_size(expected);
    require(protobuf_c_message_get_packed_size(actual) == size);
    uint8_t *bytes = malloc(2 * size + 1);
    protobuf_c_message_pack(expected, bytes);
    protobuf_c_message_pack(actual, bytes + size);
    require(memcmp(bytes, bytes + size, size) == 0);
    free(bytes);
    protobuf_c_message_free_unpacked(expected, NULL);
}

// Reads each value as text. That needs a NUL after bytes, and adds memory to a number, which must not leak.
static void read_as_text(Dqlite__RowsResponse *rows) {
    Dqlite__Response part = {.rows = rows};
    dqlite_client_stmt stmt = {.part = &part, .column_count = rows->n_values};
    for (int column = 0; column < (int)rows->n_values; column++) {
        if (rows->values[column]->kind_case > DQLITE__VALUE__KIND_NULL) continue;
        const char *text = dqlite_client_column_text(&stmt, column);
        require(!text || text[dqlite_client_column_size(&stmt, column)] == 0);
    }
}

// The input serves as a response, and as the rows of one.
int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size) {
    struct dqlc_budget budget = {.bytes = SIZE_MAX};
    Dqlite__Response *response = dqlc_response_decode(bytes, size, &budget);
    compare(response, (ProtobufCMessage *)dqlite__response__unpack(NULL, size, bytes));
    if (response && response->body_case == DQLITE__RESPONSE__BODY_ROWS) read_as_text(response->rows);
    dqlc_response_free(response);

    Dqlite__RowsResponse *rows = dqlc_rows_decode(bytes, size, &budget);
    compare(rows, (ProtobufCMessage *)dqlite__rows_response__unpack(NULL, size, bytes));
    if (rows) read_as_text(rows);
    dqlc_rows_free(rows);

    // Too little memory must leave nothing behind.
    budget.bytes = size > 0 ? 8u * bytes[size - 1] : 0;
    dqlc_response_free(dqlc_response_decode(bytes, size, &budget));
    dqlc_rows_free(dqlc_rows_decode(bytes, size, &budget));
    return 0;
}
