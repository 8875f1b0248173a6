// Runs one statement through TLS, and prints the outcome. run.py compares it with the expected one.
#include "support.h"

void try_tls(char **arguments) {
    const char *addresses = arguments[0], *name = *arguments[4] ? arguments[4] : NULL;
    dqlite_client *client = open_patiently(addresses, "shop");
    OK(dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, atoi(arguments[5])));
    if (dqlite_client_set_tls(client, arguments[1], arguments[2], arguments[3], name) != DQLITE_CLIENT_OK) {
        puts(dqlite_client_error_message(client));
        FAILS(dqlite_client_connect(client), MISUSE, NOT_COMMITTED, "has failed");
    } else if (dqlite_client_exec(client, "PRAGMA user_version = 1") != DQLITE_CLIENT_OK) {
        puts(dqlite_client_error_message(client));
        CHECK_CLIENT(!dqlite_client_error_is_temporary(client));
    } else {
        // Requests and responses span many records.
        enum { SIZE = 3 << 20 };
        char *blob = calloc(SIZE, 1);
        dqlite_client_stmt *echo = prepare(client, "SELECT ?");
        blob[SIZE - 1] = 7;
        OK(dqlite_client_bind_blob(echo, 1, blob, SIZE));
        ROW(echo);
        CHECK(memcmp(dqlite_client_column_blob(echo, 0), blob, SIZE) == 0);
        dqlite_client_finalize(echo);
        free(blob);
        puts("success");
    }
    dqlite_client_close(client);
}
