// Prints the number of restored rows. Usage: count ADDRESSES
#include <dqlite-client.h>
#include <stdio.h>

int main(int count, char **arguments) {
    if (count != 2) return 2;
    dqlite_client *client;
    dqlite_client_stmt *select = NULL;
    int status = dqlite_client_open(arguments[1], "restored", &client);
    if (!status) status = dqlite_client_set_tls(client, "tls/node.crt", "tls/node.key", "tls/ca.crt", NULL);
    if (!status) status = dqlite_client_prepare(client, "SELECT count(*) FROM item", &select);
    if (!status) status = dqlite_client_step(select);
    if (status == DQLITE_CLIENT_ROW) {
        printf("%lld\n", (long long)dqlite_client_column_int64(select, 0));
    } else {
        fprintf(stderr, "error: %s\n", dqlite_client_error_message(client));
    }
    dqlite_client_finalize(select);
    dqlite_client_close(client);
    return status != DQLITE_CLIENT_ROW;
}
