// Test programs for the pager. Each prints a summary and returns 0. If a check fails, it prints a message and aborts
// the process.

#ifndef PAGER_PROGRAMS_H
#define PAGER_PROGRAMS_H

/// Checks the documented behavior of the API, case by case.
int pager_behavior(const char *directory);

/// Lets reads of the database file return nothing or fail, and checks that no data changes. Checks that
/// scans get no stale page.
int pager_reads(const char *directory);

/// Tries operations that would break replication, with all protection above the VFS removed.
int pager_restrictions(const char *directory);

/// Runs a short workload repeatedly. In each run, a different memory allocation fails.
int pager_out_of_memory(const char *directory);

/// Simulates crashes during checkpoints, in which writes are completed, lost, torn, or scrambled, and checks that
/// redo repairs the file.
/// - control: 1 to skip redo, which the test must then detect, or 0 for a normal run.
int pager_crashes(const char *directory, unsigned seed, int trials, int control);

/// Changes, shortens, and replaces a database file and its checksums, and checks that exactly the damage is reported.
int pager_damage(const char *directory, unsigned seed, int trials);

/// Runs three replicas with readers and checkpoints. Terms end at random with entries in flight.
/// - style: 0 for many short terms, 1 for long terms and long snapshots.
int pager_torture(const char *directory, unsigned seed, int terms, int style);

/// Writes without a pause beside overlapping readers, and checks that the number of frames stays level.
int pager_steady(const char *directory, unsigned seed, int checkpoints);

/// Applies entries to newer files of databases that grow and shrink, and entries with arbitrary pages and sizes.
int pager_sizes(const char *directory, unsigned seed, int trials);

/// Measures CPU time per transaction.
int pager_benchmark(const char *directory);

#endif
