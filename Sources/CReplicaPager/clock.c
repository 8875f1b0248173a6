// The time that SQL functions such as CURRENT_TIMESTAMP see.

#include "internal.h"

#define UNIX_EPOCH 210866760000000 // in milliseconds of the Julian day number, which SQLite uses

static _Thread_local int64_t fixed_time;
static _Thread_local uint64_t clock_reads;

uint64_t rp_clock_reads(void) {
    return clock_reads;
}

void rp_fix_time(int64_t milliseconds) {
    fixed_time = milliseconds;
}

int64_t rp_system_time(void) {
    sqlite3_vfs *real = sqlite3_vfs_find(NULL);
    sqlite3_int64 time = UNIX_EPOCH;
    if (real != NULL && real->iVersion >= 2 && real->xCurrentTimeInt64 != NULL) real->xCurrentTimeInt64(real, &time);
    return time - UNIX_EPOCH;
}

int rp_vfs_current_time(sqlite3_vfs *base, sqlite3_int64 *out) {
    sqlite3_vfs *real = ((rp_vfs *)base)->real;
    clock_reads++;
    if (fixed_time <= 0 || fixed_time > INT64_MAX - UNIX_EPOCH) return real->xCurrentTimeInt64(real, out);
    *out = UNIX_EPOCH + fixed_time;
    return SQLITE_OK;
}
