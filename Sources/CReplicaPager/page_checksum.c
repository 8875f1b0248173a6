// The checksum of a page, and the digest of a database. Both are stored and compared between nodes, so their
// definitions in replica_pager.h never change.

#include <string.h>

#include "internal.h"

#if defined(__x86_64__)
#include <cpuid.h>
#elif defined(__aarch64__) && defined(__linux__)
#include <sys/auxv.h>
#endif

#define LANES 4
#define LANE_SIZE (RP_PAGE_SIZE / LANES)

static uint32_t table[256];
static bool has_instructions;

static void prepare(void) {
    for (uint32_t byte = 0; byte < 256; byte++) {
        uint32_t crc = byte;
        for (int bit = 0; bit < 8; bit++) crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
        table[byte] = crc;
    }
#if defined(__x86_64__)
    unsigned a, b, c, d;
    has_instructions = __get_cpuid(1, &a, &b, &c, &d) && (c & bit_SSE4_2);
#elif defined(__AARCH64EL__) && defined(__linux__)
    has_instructions = getauxval(AT_HWCAP) & HWCAP_CRC32;
#elif defined(__AARCH64EL__) && defined(__APPLE__)
    has_instructions = true;
#endif
}

static inline uint32_t add_byte(uint32_t crc, uint8_t byte) {
    return crc >> 8 ^ table[(crc ^ byte) & 0xff];
}

// Adds 8 bytes with an instruction of the processor. Assembly needs no compiler flags, unlike the intrinsics.
static inline uint64_t add_word(uint64_t crc, const uint8_t *bytes) {
    uint64_t word;
    memcpy(&word, bytes, sizeof word);
#if defined(__x86_64__)
    __asm__ volatile("crc32q %1, %0" : "+r"(crc) : "r"(word));
#elif defined(__AARCH64EL__)
    __asm__ volatile(".arch_extension crc\n\tcrc32cx %w0, %w0, %x1" : "+r"(crc) : "r"(word));
#endif
    return crc;
}

uint32_t rp_page_checksum(const void *bytes, uint32_t number) {
    if (number == LOCK_BYTE_PAGE) return 0;
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, prepare);
    // The processor works on the lanes at the same time, because they do not depend on each other.
    const uint8_t *page = bytes;
    uint64_t lanes[LANES] = {0};
    if (has_instructions) {
        for (int at = 0; at < LANE_SIZE; at += 8) {
            lanes[0] = add_word(lanes[0], page + at);
            lanes[1] = add_word(lanes[1], page + at + LANE_SIZE);
            lanes[2] = add_word(lanes[2], page + at + 2 * LANE_SIZE);
            lanes[3] = add_word(lanes[3], page + at + 3 * LANE_SIZE);
        }
    } else {
        for (int at = 0; at < LANE_SIZE; at++) {
            for (int i = 0; i < LANES; i++) lanes[i] = add_byte((uint32_t)lanes[i], page[i * LANE_SIZE + at]);
        }
    }
    uint32_t crc = 0;
    if (has_instructions) {
        const uint64_t words[] = {lanes[0] | lanes[1] << 32, lanes[2] | lanes[3] << 32};
        crc = (uint32_t)add_word(add_word(0, (const uint8_t *)&words[0]), (const uint8_t *)&words[1]);
    } else {
        for (int i = 0; i < 4 * LANES; i++) crc = add_byte(crc, (uint8_t)(lanes[i / 4] >> 8 * (i % 4)));
    }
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
