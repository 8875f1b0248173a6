// Gives random responses with rows, and damaged copies of them, to the fuzzer's comparison with protobuf-c.
#include "../Harnesses/Fuzz/Main/c-rows.c"

#include "support.h"

enum { MAXIMUM_VALUES = 12, MAXIMUM_TEXT = 200 };

static uint64_t next(uint64_t *state) {
    *state ^= *state << 13;
    *state ^= *state >> 7;
    return *state ^= *state << 17;
}

static Dqlite__Value random_value(uint64_t *state, uint8_t *text) {
    Dqlite__Value value = DQLITE__VALUE__INIT;
    value.kind_case = next(state) % (DQLITE__VALUE__KIND_NULL + 1);
    // Integers have each length and sign. A real takes the same bits.
    value.integer = (int64_t)next(state);
    value.integer >>= next(state) % 64;
    if (value.kind_case == DQLITE__VALUE__KIND_NULL) value.null = true;
    if (value.kind_case == DQLITE__VALUE__KIND_TEXT || value.kind_case == DQLITE__VALUE__KIND_BLOB) {
        value.text = (ProtobufCBinaryData){next(state) % 4 ? next(state) % 4 : next(state) % MAXIMUM_TEXT, text};
    }
    return value;
}

static size_t pack_random_response(uint64_t *state, uint8_t *bytes) {
    uint8_t text[MAXIMUM_TEXT];
    for (size_t index = 0; index < sizeof text; index++) text[index] = (uint8_t)next(state);
    Dqlite__Value values[MAXIMUM_VALUES], *pointers[MAXIMUM_VALUES];
    Dqlite__RowsResponse rows = DQLITE__ROWS_RESPONSE__INIT;
    rows.n_values = 1 + next(state) % MAXIMUM_VALUES;
    rows.values = pointers;
    for (size_t index = 0; index < rows.n_values; index++) {
        values[index] = random_value(state, text);
        pointers[index] = &values[index];
    }
    rows.columns = rows.declared_types = &(ProtobufCBinaryData){2, text};
    rows.n_columns = next(state) % 2;
    rows.n_declared_types = next(state) % 2;
    rows.more = next(state) % 2;
    Dqlite__Response response = DQLITE__RESPONSE__INIT;
    response.request_id = next(state) % 300;
    response.commit_index = next(state) % 2 ? next(state) : 0;
    response.body_case = DQLITE__RESPONSE__BODY_ROWS;
    response.rows = &rows;
    return dqlite__response__pack(&response, bytes);
}

// The copy lets the sanitizer see a read beyond the end.
static void compare_copy(const uint8_t *bytes, size_t size) {
    uint8_t *copy = memcpy(malloc(size), bytes, size);
    LLVMFuzzerTestOneInput(copy, size);
    free(copy);
}

static void rows_are_those_of_protobuf_c(int count) {
    for (uint64_t state = 1; count > 0; count--) {
        uint8_t bytes[2 * MAXIMUM_VALUES * MAXIMUM_TEXT];
        size_t size = pack_random_response(&state, bytes);
        struct dqlc_budget budget = {.bytes = SIZE_MAX};
        Dqlite__Response *response = dqlc_response_decode(bytes, size, &budget);
        CHECK(response && dqlc_rows_have_block(response->rows));
        dqlc_response_free(response);
        compare_copy(bytes, size);
        compare_copy(bytes, 1 + next(&state) % size);
        for (int damage = 0; damage < 16; damage++) {
            uint8_t *byte = &bytes[next(&state) % size], original = *byte;
            *byte = damage % 2 ? (uint8_t)next(&state) : original ^ (uint8_t)(1 << next(&state) % 8);
            compare_copy(bytes, size);
            *byte = original;
        }
    }
}

void test_decoding(void) {
    RUN(rows_are_those_of_protobuf_c, 1000);
}
