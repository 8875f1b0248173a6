// A transport that breaks at the next request with a `~` in a comment, or at its response.
#ifndef LOSSY_H
#define LOSSY_H

#include "support.h"

#define NUMBERS "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
#define STATE(state) CHECK(dqlite_client_transaction_state(client) == DQLITE_CLIENT_##state)

enum loss { NOTHING, REQUEST, RESPONSE, NEXT_BYTES };
extern _Atomic enum loss loss;
// Another text that marks the request, or NULL.
extern const char *marker;
// A client to interrupt when that response has arrived, and whether it then still gets the response.
extern dqlite_client *impatient;
extern bool is_only_late;

void make_lossy(dqlite_client *client);
// Breaks the connection of the last request now.
void cut_connection(void);

#endif
