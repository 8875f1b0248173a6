// A transport with OpenSSL. It exists only if the library is built with DQLITE_CLIENT_OPENSSL.
#include "internal.h"

#ifndef DQLITE_CLIENT_OPENSSL

int dqlite_client_set_tls(
    dqlite_client *client, const char *certificate, const char *key, const char *ca, const char *server_name) {
    (void)certificate, (void)key, (void)ca, (void)server_name;
    // A program that ignores this error must not continue in plain text.
    client->lacks_tls = true;
    return dqlc_fail(
        &client->error, DQLITE_CLIENT_MISUSE, "the library was built without TLS; use make install-c TLS=openssl");
}

#else

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <sys/stat.h>

enum { CERTIFICATE, KEY, AUTHORITY, FILE_COUNT };

struct tls {
    const struct dqlc_addresses *seeds;
    char *paths[FILE_COUNT];
    char server_name[DQLC_ADDRESS_SIZE];
    // The last files that were usable, and their state at that time.
    SSL_CTX *context;
    struct stat states[FILE_COUNT];
};

struct connection {
    const struct tls *tls;
    SSL *ssl;
    struct dqlc_address address;
    // Why the connection has failed, or an empty string.
    char problem[2 * DQLC_ADDRESS_SIZE];
    // Whether another attempt would fail in the same way.
    bool is_mismatch;
};

static const char *last_reason(void) {
    unsigned long code = ERR_peek_error();
    const char *reason = ERR_GET_LIB(code) == ERR_LIB_SYS ? "it cannot be read" : ERR_reason_error_string(code);
    return reason ? reason : "unknown error";
}

// Reads the files if they have changed. After a failure, the earlier ones remain in use.
static int load(struct tls *tls, struct dqlc_error *error) {
    struct stat states[FILE_COUNT] = {{0}};
    bool is_same = tls->context != NULL;
    for (int file = 0; file < FILE_COUNT; file++) {
        const struct stat *old = &tls->states[file];
        is_same = stat(tls->paths[file], &states[file]) == 0 && is_same && states[file].st_ino == old->st_ino &&
                  states[file].st_ctime == old->st_ctime && states[file].st_size == old->st_size;
    }
    if (is_same) return DQLITE_CLIENT_OK;
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    if (!context) return dqlc_fail_memory(error);
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_mode(context, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_ENABLE_PARTIAL_WRITE);
    // With a password, even an empty one, OpenSSL never asks on the terminal.
    SSL_CTX_set_default_passwd_cb_userdata(context, "");
    const char *failed = NULL;
    if (SSL_CTX_use_certificate_chain_file(context, tls->paths[CERTIFICATE]) != 1) {
        failed = tls->paths[CERTIFICATE];
    } else if (
        SSL_CTX_use_PrivateKey_file(context, tls->paths[KEY], SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_check_private_key(context) != 1) {
        failed = tls->paths[KEY];
    } else if (SSL_CTX_load_verify_locations(context, tls->paths[AUTHORITY], NULL) != 1) {
        failed = tls->paths[AUTHORITY];
    }
    if (failed) {
        SSL_CTX_free(context);
        return dqlc_fail(error, DQLITE_CLIENT_MISUSE, "cannot use %s for TLS: %s", failed, last_reason());
    }
    SSL_CTX_free(tls->context);
    tls->context = context;
    memcpy(tls->states, states, sizeof states);
    return DQLITE_CLIENT_OK;
}

// A host name may end with a dot, but a name in a certificate or in a handshake does not.
static size_t length_without_dot(const char *name) {
    size_t length = strlen(name);
    return length > 1 && name[length - 1] == '.' ? length - 1 : length;
}

static bool has_name(X509 *certificate, const char *name) {
    int result = X509_check_ip_asc(certificate, name, 0);
    if (result != -2) return result == 1;
    size_t length = length_without_dot(name);
    return X509_check_host(certificate, name, length, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL) == 1;
}

// Tells a proxy which server to choose. The handshake has no place for an IP address.
static bool announce_name(const struct connection *connection) {
    const char *host = connection->tls->server_name[0] ? connection->tls->server_name : connection->address.host;
    struct in_addr address;
    if (!host[0] || strchr(host, ':') || inet_pton(AF_INET, host, &address) == 1) return true;
    char name[DQLC_ADDRESS_SIZE];
    snprintf(name, sizeof name, "%.*s", (int)length_without_dot(host), host);
    return SSL_set_tlsext_host_name(connection->ssl, name) == 1;
}

static bool has_expected_name(const struct connection *connection, X509 *certificate) {
    const struct tls *tls = connection->tls;
    if (tls->server_name[0]) return has_name(certificate, tls->server_name);
    if (has_name(certificate, connection->address.host)) return true;
    bool has_name_of_seed = false;
    for (size_t index = 0; index < tls->seeds->count; index++) {
        struct dqlc_address seed;
        if (!dqlc_address_parse(tls->seeds->items[index], &seed)) continue;
        if (strcmp(seed.host, connection->address.host) == 0) return false;
        has_name_of_seed = has_name_of_seed || has_name(certificate, seed.host);
    }
    return has_name_of_seed;
}

static int verify(int is_valid, X509_STORE_CTX *store) {
    if (!is_valid || X509_STORE_CTX_get_error_depth(store) > 0) return is_valid;
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    if (has_expected_name(SSL_get_app_data(ssl), X509_STORE_CTX_get_current_cert(store))) return 1;
    X509_STORE_CTX_set_error(store, X509_V_ERR_HOSTNAME_MISMATCH);
    return 0;
}

static void close_connection(void *stream) {
    struct connection *connection = stream;
    SSL_free(connection->ssl);
    free(connection);
}

static void *open_connection(void *context, int socket, const char *address) {
    struct tls *tls = context;
    struct dqlc_error ignored;
    load(tls, &ignored);
    struct connection *connection = calloc(1, sizeof *connection);
    if (!connection) return NULL;
    connection->tls = tls;
    connection->ssl = SSL_new(tls->context);
    if (!connection->ssl || !dqlc_address_parse(address, &connection->address) ||
        SSL_set_fd(connection->ssl, socket) != 1 || SSL_set_app_data(connection->ssl, connection) != 1 ||
        !announce_name(connection)) {
        close_connection(connection);
        return NULL;
    }
    SSL_set_verify(connection->ssl, SSL_VERIFY_PEER, verify);
    SSL_set_connect_state(connection->ssl);
    return connection;
}

static void explain(struct connection *connection) {
    char *text = connection->problem;
    size_t size = sizeof connection->problem;
    long flaw = SSL_get_verify_result(connection->ssl);
    int reason = ERR_GET_REASON(ERR_peek_error());
    if (flaw == X509_V_ERR_HOSTNAME_MISMATCH) {
        const char *name = connection->tls->server_name[0] ? connection->tls->server_name : connection->address.host;
        snprintf(text, size, "wrong name: the node's certificate is not valid for %s", name);
    } else if (flaw == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY || flaw == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN) {
        snprintf(text, size, "the node's certificate is from another authority");
    } else if (flaw != X509_V_OK) {
        snprintf(text, size, "the node's certificate is not valid: %s", X509_verify_cert_error_string(flaw));
    } else if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_PACKET_LENGTH_TOO_LONG) {
        snprintf(text, size, "the node does not use TLS");
    } else if (reason > SSL_AD_REASON_OFFSET) {
        snprintf(text, size, "the node rejects the client's certificate: %s", last_reason());
    }
    connection->is_mismatch = text[0] != 0;
    if (!text[0] && ERR_peek_error() && !SSL_is_init_finished(connection->ssl)) {
        snprintf(text, size, "TLS has failed: %s", last_reason());
    }
}

static int64_t result_of(struct connection *connection, int count) {
    if (count > 0) return count;
    switch (SSL_get_error(connection->ssl, count)) {
    case SSL_ERROR_WANT_READ:
        return DQLITE_CLIENT_WANT_READ;
    case SSL_ERROR_WANT_WRITE:
        return DQLITE_CLIENT_WANT_WRITE;
    case SSL_ERROR_ZERO_RETURN:
        return 0;
    default:
        break;
    }
    if (!connection->problem[0]) explain(connection);
    ERR_clear_error();
    return DQLITE_CLIENT_IO_FAILED;
}

static int limited(size_t size) {
    return size < (1 << 30) ? (int)size : 1 << 30;
}

static int64_t read_connection(void *stream, void *bytes, size_t size) {
    struct connection *connection = stream;
    if (connection->problem[0]) return DQLITE_CLIENT_IO_FAILED;
    ERR_clear_error();
    return result_of(connection, SSL_read(connection->ssl, bytes, limited(size)));
}

static int64_t write_connection(void *stream, const void *bytes, size_t size) {
    struct connection *connection = stream;
    if (connection->problem[0]) return DQLITE_CLIENT_IO_FAILED;
    ERR_clear_error();
    return result_of(connection, SSL_write(connection->ssl, bytes, limited(size)));
}

static const char *problem_of(const void *stream, bool *is_mismatch) {
    const struct connection *connection = stream;
    *is_mismatch = connection->is_mismatch;
    return connection->problem;
}

static void release(void *context) {
    struct tls *tls = context;
    for (int file = 0; file < FILE_COUNT; file++) free(tls->paths[file]);
    SSL_CTX_free(tls->context);
    free(tls);
}

int dqlite_client_set_tls(
    dqlite_client *client, const char *certificate, const char *key, const char *ca, const char *server_name) {
    // A program that ignores an error must not continue in plain text.
    client->lacks_tls = true;
    // Programs often pass the results of getenv().
    if (!certificate || !key || !ca || (server_name && strlen(server_name) >= DQLC_ADDRESS_SIZE)) {
        return dqlc_fail(&client->error, DQLITE_CLIENT_MISUSE, "TLS needs three paths, and a valid name or none");
    }
    struct tls *tls = calloc(1, sizeof *tls);
    if (!tls) return dqlc_fail_memory(&client->error);
    *tls = (struct tls){.seeds = &client->seeds, .paths = {strdup(certificate), strdup(key), strdup(ca)}};
    if (server_name) strcpy(tls->server_name, server_name);
    bool has_paths = tls->paths[CERTIFICATE] && tls->paths[KEY] && tls->paths[AUTHORITY];
    int status = has_paths ? load(tls, &client->error) : dqlc_fail_memory(&client->error);
    ERR_clear_error();
    if (status == DQLITE_CLIENT_OK) {
        status = dqlite_client_set_transport(
            client, tls, open_connection, read_connection, write_connection, close_connection);
    }
    if (status != DQLITE_CLIENT_OK) {
        release(tls);
        return status;
    }
    client->transport.problem = problem_of;
    client->transport.release = release;
    return DQLITE_CLIENT_OK;
}

#endif
