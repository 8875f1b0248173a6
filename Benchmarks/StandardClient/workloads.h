// Each workload runs one transaction, with the same steps as in Benchmarks/StandardBenchmark.
#pragma once

#include "session.h"

// Returns a random number. Both bounds are possible results.
int number(int lowest, int highest);

void tpcc(struct session *session);
