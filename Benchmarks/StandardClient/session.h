// A connection to PostgreSQL or to plain SQLite, which runs the statements of a file of typed queries by their names.
// Any error ends the program.
#pragma once

#include <stdbool.h>

struct session;

void check(bool has_succeeded, const char *message);

// Reads the statements. Call this once, before the first session opens.
void read_statements(const char *path);

struct session *open_postgres(const char *source);
struct session *open_sqlite(const char *path);

void begin_write(struct session *session);
// Begins a transaction whose statements all see the same snapshot.
void begin_read(struct session *session);
void commit(struct session *session);
void roll_back(struct session *session);

// Runs a prepared statement, and returns the number of its rows, which stay readable until the next statement. `types`
// has a letter for each parameter: `i` for an int, and `t` for a text.
int run(struct session *session, const char *name, const char *types, ...);
int integer_at(const struct session *session, int row, int column);
const char *text_at(const struct session *session, int row, int column);
