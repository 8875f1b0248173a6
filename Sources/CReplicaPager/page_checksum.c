// The checksum of a page, and the digest of a database. Both are stored and compared between nodes, so their
// definitions in replica_pager.h never change.

#include "crc32c.h"
#include "internal.h"

uint32_t rp_page_checksum(const void *bytes, uint32_t number) {
    if (number == LOCK_BYTE_PAGE) return 0;
    uint32_t quarters[4];
    dq_crc32c_of_quarters(quarters, bytes, RP_PAGE_SIZE);
    uint8_t encoded[sizeof quarters];
    for (size_t i = 0; i < sizeof encoded; i++) encoded[i] = (uint8_t)(quarters[i / 4] >> 8 * (i % 4));
    uint32_t crc = dq_crc32c(0, encoded, sizeof encoded);
    return crc == CHANGING ? crc - 1 : crc;
}

// The finalizer of SplitMix64. A linear function would let the changes of two pages cancel each other.
static uint64_t mix(uint64_t x) {
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
    x = (x ^ x >> 27) * 0x94d049bb133111eb;
    return x ^ x >> 31;
}

uint64_t rp_digest_term(uint32_t pgno, uint32_t checksum) {
    return checksum == 0 ? 0 : mix((uint64_t)pgno << 32 | checksum);
}

uint64_t rp_digest_of_sum(uint64_t sum, uint32_t nPage) {
    return (sum + mix(nPage)) | 1;
}

uint64_t rp_digest(const uint32_t *checksums, uint32_t count) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < count; i++) sum += rp_digest_term(i + 1, checksums[i]);
    return rp_digest_of_sum(sum, count);
}
