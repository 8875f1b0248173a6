// Frames requests and responses: each envelope follows its length, which is a varint of at most 4 bytes.
#include "internal.h"

#include <unistd.h>

enum { MAXIMUM_PREFIX = 4, READ_SIZE = 64 << 10, LARGEST_IDLE_BUFFER = 1 << 20 };
// The failure with which a node rejects a connection without TLS.
enum { NOT_AUTHORIZED = 23 };

// Makes space for `size` more bytes.
static bool reserve(struct dqlc_buffer *buffer, size_t size) {
    if (buffer->capacity - buffer->end >= size) return true;
    if (buffer->start > 0) {
        memmove(buffer->bytes, buffer->bytes + buffer->start, buffer->end - buffer->start);
        buffer->end -= buffer->start;
        buffer->start = 0;
        if (buffer->capacity - buffer->end >= size) return true;
    }
    size_t capacity = buffer->end + (size > buffer->end ? size : buffer->end);
    uint8_t *bytes = realloc(buffer->bytes, capacity);
    if (!bytes) return false;
    buffer->bytes = bytes;
    buffer->capacity = capacity;
    return true;
}

static void consume(struct dqlc_buffer *buffer, size_t size) {
    buffer->start += size;
    if (buffer->start < buffer->end) return;
    buffer->start = buffer->end = 0;
    if (buffer->capacity <= LARGEST_IDLE_BUFFER) return;
    free(buffer->bytes);
    *buffer = (struct dqlc_buffer){0};
}

struct dqlc_link *
dqlc_link_open(int socket, const char *address, const struct dqlc_transport *transport, struct dqlc_error *error) {
    static const char preface[] = "dqlitep1";
    struct dqlc_link *link = calloc(1, sizeof *link);
    if (!link || !reserve(&link->output, 1024)) {
        close(socket);
        free(link);
        dqlc_fail_memory(error);
        return NULL;
    }
    link->stream = (struct dqlc_stream){.socket = socket, .transport = transport};
    strcpy(link->address, address);
    link->output.end = sizeof preface - 1;
    memcpy(link->output.bytes, preface, link->output.end);
    if (dqlc_stream_open(&link->stream, address)) return link;
    dqlc_link_close(link);
    dqlc_fail(error, DQLITE_CLIENT_CONNECTION_LOST, "the transport could not open a stream");
    return NULL;
}

void dqlc_link_close(struct dqlc_link *link) {
    if (!link) return;
    dqlc_stream_close(&link->stream);
    free(link->input.bytes);
    free(link->output.bytes);
    free(link);
}

int dqlc_link_queue(struct dqlc_link *link, Dqlite__Request *request, struct dqlc_error *error) {
    struct dqlc_buffer *output = &link->output;
    request->request_id = ++link->last_request_id;
    size_t size = dqlite__request__get_packed_size(request);
    if (size > DQLC_MAXIMUM_ENVELOPE) {
        return dqlc_fail(error, DQLITE_CLIENT_TOO_BIG, "the request has %zu bytes, but the limit is 64 MiB", size);
    }
    if (!reserve(output, MAXIMUM_PREFIX + size)) return dqlc_fail_memory(error);
    for (; size >= 0x80; size >>= 7) output->bytes[output->end++] = (uint8_t)(size | 0x80);
    output->bytes[output->end++] = (uint8_t)size;
    output->end += dqlite__request__pack(request, output->bytes + output->end);
    return DQLITE_CLIENT_OK;
}

// Returns the event that a result of reading or writing waits for, or 0.
static short event_of(int64_t result) {
    return result == DQLITE_CLIENT_WANT_READ ? POLLIN : result == DQLITE_CLIENT_WANT_WRITE ? POLLOUT : 0;
}

bool dqlc_link_flush(struct dqlc_link *link) {
    struct dqlc_buffer *output = &link->output;
    link->write_events = 0;
    while (output->start < output->end) {
        int64_t count = dqlc_stream_write(&link->stream, output->bytes + output->start, output->end - output->start);
        if (count <= 0) return (link->write_events = event_of(count)) != 0;
        consume(output, (size_t)count);
        if (output->start < output->end) link->progress++;
    }
    return true;
}

static int decode(struct dqlc_link *link, Dqlite__Response **response, struct dqlc_error *error) {
    struct dqlc_buffer *input = &link->input;
    size_t available = input->end - input->start, size = 0, prefix = 0;
    for (bool continues = true; continues; prefix++) {
        if (prefix == MAXIMUM_PREFIX) {
            return dqlc_fail(error, DQLITE_CLIENT_PROTOCOL_ERROR, "the length of a response has more than 4 bytes");
        }
        if (prefix == available) return DQLC_AGAIN;
        uint8_t byte = input->bytes[input->start + prefix];
        size |= (size_t)(byte & 0x7f) << (7 * prefix);
        continues = byte >= 0x80;
    }
    if (size > DQLC_MAXIMUM_ENVELOPE) {
        return dqlc_fail(error, DQLITE_CLIENT_PROTOCOL_ERROR, "a response of %zu bytes exceeds 64 MiB", size);
    }
    if (available - prefix < size) return DQLC_AGAIN;

    struct dqlc_budget budget = {.bytes = 2 * size + 128 * (size_t)DQLC_WINDOW};
    Dqlite__Response *decoded = dqlc_response_decode(input->bytes + input->start + prefix, size, &budget);
    if (budget.is_out_of_memory && !decoded) return dqlc_fail_memory(error);
    if (!decoded) return dqlc_fail(error, DQLITE_CLIENT_PROTOCOL_ERROR, "cannot decode a response");
    link->response_size = prefix + size;
    consume(input, link->response_size);

    if (decoded->request_id != 0 && decoded->request_id <= link->last_request_id) {
        if (decoded->applied_index > 0) {
            link->applied_index = decoded->applied_index;
            link->applied_time = dqlc_now();
        }
        *response = decoded;
        return DQLITE_CLIENT_OK;
    }
    if (decoded->request_id == 0 && decoded->body_case == DQLITE__RESPONSE__BODY_FAILURE) {
        dqlc_fail(error, DQLITE_CLIENT_PROTOCOL_ERROR, "the node ended the connection: %s", decoded->failure->message);
        error->is_mismatch = decoded->failure->code == NOT_AUTHORIZED;
    } else {
        dqlc_fail(error, DQLITE_CLIENT_PROTOCOL_ERROR, "a response belongs to no request");
    }
    dqlc_response_free(decoded);
    return DQLITE_CLIENT_PROTOCOL_ERROR;
}

int dqlc_link_advance(struct dqlc_link *link, Dqlite__Response **response, struct dqlc_error *error) {
    struct dqlc_buffer *input = &link->input;
    // Even if writing fails, read on, because the node may have said why it closed the connection.
    bool is_writable = dqlc_link_flush(link);
    int status = decode(link, response, error);
    if (status != DQLC_AGAIN || (is_writable && link->read_events)) return status;

    // The buffer grows with the bytes that arrive, not with the length that the node announces.
    if (!reserve(input, READ_SIZE)) return dqlc_fail_memory(error);
    size_t space = input->capacity - input->end;
    int64_t count = dqlc_stream_read(&link->stream, input->bytes + input->end, space);
    link->read_events = event_of(count);
    // The read may have finished a handshake that writing waits for.
    if (link->write_events == POLLIN) is_writable = dqlc_link_flush(link);
    if (count > 0) {
        input->end += (size_t)count;
        link->progress++;
        // A short read has emptied a plain socket. A transport may hold more bytes, which poll() does not see.
        if (!link->stream.stream && (size_t)count < space) link->read_events = POLLIN;
        return decode(link, response, error);
    }
    if (link->read_events && is_writable) return DQLC_AGAIN;
    const struct dqlc_stream *stream = &link->stream;
    bool is_mismatch = false;
    const char *problem = stream->transport->problem ? stream->transport->problem(stream->stream, &is_mismatch) : "";
    if (!*problem) problem = count == 0 ? "the node closed the connection" : "the connection broke";
    dqlc_fail(error, DQLITE_CLIENT_CONNECTION_LOST, "%s", problem);
    error->is_mismatch = is_mismatch;
    return error->code;
}

struct pollfd dqlc_link_pollfd(const struct dqlc_link *link) {
    return (struct pollfd){.fd = link->stream.socket, .events = (short)(link->read_events | link->write_events)};
}
