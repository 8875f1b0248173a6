#ifndef DQLITE_SHA256_H
#define DQLITE_SHA256_H

#include <stddef.h>
#include <stdint.h>

/// An unfinished SHA-256 (FIPS 180-4).
typedef struct dq_sha256 {
    uint32_t state[8];
    uint64_t size;
    uint8_t block[64]; // the last `size % 64` bytes of the message
} dq_sha256;

dq_sha256 dq_sha256_begin(void);
void dq_sha256_add(dq_sha256 *hash, const void *bytes, size_t size);
void dq_sha256_end(dq_sha256 hash, uint8_t digest[32]);

#endif
