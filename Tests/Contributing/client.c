// Sends the example request from docs/changing-the-protocol.md to a node. Usage: client HOST:PORT
#include <dqlite-client.h>
#include <stdio.h>

int main(int argc, char **argv) {
    dqlite_client *client;
    uint64_t count = 0;
    int status = dqlite_client_open(argc == 2 ? argv[1] : NULL, "test", &client);
    if (!status) status = dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 60000);
    if (!status) status = dqlite_client_session_limit(client, &count);
    if (status) {
        fprintf(stderr, "error %d: %s\n", dqlite_client_error_sqlite_code(client), dqlite_client_error_message(client));
    } else {
        printf("%llu\n", (unsigned long long)count);
    }
    dqlite_client_close(client);
    return status != DQLITE_CLIENT_OK;
}
