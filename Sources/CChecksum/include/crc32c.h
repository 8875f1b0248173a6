#ifndef DQLITE_CRC32C_H
#define DQLITE_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/// Returns a CRC-32C after more bytes, with the instructions of the processor if it has them. Neither `crc` nor the
/// result is inverted.
uint32_t dq_crc32c(uint32_t crc, const void *bytes, size_t size);

/// Stores the `dq_crc32c` from zero of each quarter of the bytes. That is faster than four calls.
///
/// - Parameter size: A multiple of 32.
void dq_crc32c_of_quarters(uint32_t crcs[4], const void *bytes, size_t size);

#endif
