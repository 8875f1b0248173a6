// Limits for the memory that SQLite allocates.
//
// SQLite has no memory limit for a single connection or statement. Some statements allocate gigabytes while SQLite
// compiles them, and SQLite cannot be interrupted during that time. This allocator therefore counts the memory of each
// connection. If a limit is exceeded, SQLite gets no memory, and the statement fails with SQLITE_NOMEM.
//
// The allocator also bounds the time of LIKE and GLOB, which SQLite cannot interrupt either. This time is proportional
// to the product of the sizes of the value and the pattern. The larger the largest value of a statement is, the shorter
// its patterns must therefore be.

#ifndef MEMORY_LIMITS_H
#define MEMORY_LIMITS_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct sqlite3;

/// Replaces SQLite's allocator in this process. This is a global setting, so only a program that knows all users of
/// SQLite in its process may call this function. Call it before anything uses SQLite.
///
/// Returns `false` if SQLite is already in use. In that case, there are no limits.
/// - limit: The maximum size of all accounts together, in bytes. Accounts of up to 4 MiB can grow beyond it.
bool rp_memory_install(int64_t limit);

/// Lets the allocator of the C library return its free memory to the system, unless it has done so in the last few
/// seconds. May take some milliseconds.
void rp_memory_trim(void);

/// The memory that SQLite has allocated for one connection.
typedef struct rp_account rp_account;

/// The limit that prevented an allocation, or RP_MEMORY_OK if there was none.
typedef enum rp_memory_limit { RP_MEMORY_OK = 0, RP_MEMORY_ACCOUNT = 1, RP_MEMORY_PROCESS = 2 } rp_memory_limit;

/// Returns a new account, or NULL if the allocator is not installed or out of memory. All functions below accept NULL.
rp_account *rp_account_create(void);
/// Releases the account. Memory that is charged to it can be freed later.
void rp_account_release(rp_account *account);

/// Charges all memory that SQLite allocates on this thread to the account, or to none if it is NULL. Returns the
/// previous account of the thread. Memory is always credited to the account to which it was charged.
rp_account *rp_account_enter(rp_account *account);

/// Returns the size of the memory that is charged to the account, in bytes.
int64_t rp_account_used(rp_account *account);
/// Names the connection whose memory is charged to the account. It must exist whenever the account is entered.
void rp_account_set_connection(rp_account *account, struct sqlite3 *connection);
/// Begins a statement.
/// - limit: The maximum size of the account, in bytes.
/// - value_size: An upper limit for the size of values that SQLite uses without allocating memory for them, in bytes.
/// - pattern_count: The number of times that the statement contains LIKE or GLOB.
void rp_account_begin(rp_account *account, int64_t limit, int64_t value_size, int pattern_count);
/// Sets a function that returns `true` if SQLite must not get more memory, or removes it if `is_stopped` is NULL.
void rp_account_set_stop(rp_account *account, bool (*is_stopped)(void *context), void *context);
/// Returns the last limit that was exceeded since the previous call, or RP_MEMORY_OK if there is none.
rp_memory_limit rp_account_take_hit(rp_account *account);

#ifdef __cplusplus
}
#endif

#endif
