// Records visits, and reads their total after each one. Kill the leader while it runs: each visit counts once.
// Build it like notes.c in docs/clients.md.
#include <dqlite-client.h>
#include <stdio.h>
#include <stdlib.h>

int main(int argc, char **argv) {
    if (argc != 3) return fputs("usage: visits HOST:PORT,HOST:PORT,... COUNT\n", stderr), 2;
    dqlite_client *client;
    dqlite_client_stmt *insert = NULL, *count = NULL;
    int status = dqlite_client_open(argv[1], "example", &client);
    if (!status) status = dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 30000);
    if (!status) status = dqlite_client_exec(client, "CREATE TABLE IF NOT EXISTS visit (number)");
    if (!status) status = dqlite_client_prepare(client, "INSERT INTO visit VALUES (?)", &insert);
    if (!status) status = dqlite_client_prepare(client, "SELECT count(*) FROM visit", &count);
    for (long id = 1; !status && id <= atol(argv[2]); id++) {
        dqlite_client_bind_int64(insert, 1, id);
        if ((status = dqlite_client_execute(insert))) break;
        if ((status = dqlite_client_step(count)) != DQLITE_CLIENT_ROW) break;
        printf(
            "%ld visits, leader %s\n", (long)dqlite_client_column_int64(count, 0),
            dqlite_client_leader_address(client));
        fflush(stdout);
        status = dqlite_client_reset(count);
    }
    if (status) fprintf(stderr, "error: %s\n", dqlite_client_error_message(client));
    dqlite_client_finalize(insert);
    dqlite_client_finalize(count);
    dqlite_client_close(client);
    return status != DQLITE_CLIENT_OK;
}
