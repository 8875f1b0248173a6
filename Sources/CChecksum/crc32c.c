#include "crc32c.h"

#include <pthread.h>
#include <stdbool.h>
#include <string.h>

#if defined(__x86_64__)
#include <cpuid.h>
#elif defined(__aarch64__) && defined(__linux__)
#include <sys/auxv.h>
#endif

static pthread_once_t once = PTHREAD_ONCE_INIT;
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

// Adds 8 bytes with an instruction of the processor. Assembly needs no compiler flags, unlike the intrinsics.
__attribute__((always_inline)) static inline uint64_t add_word(uint64_t crc, const uint8_t *bytes) {
    uint64_t word;
    memcpy(&word, bytes, sizeof word);
#if defined(__x86_64__)
    __asm__ volatile("crc32q %1, %0" : "+r"(crc) : "r"(word));
#elif defined(__AARCH64EL__)
    __asm__ volatile(".arch_extension crc\n\tcrc32cx %w0, %w0, %x1" : "+r"(crc) : "r"(word));
#endif
    return crc;
}

uint32_t dq_crc32c(uint32_t crc, const void *bytes, size_t size) {
    pthread_once(&once, prepare);
    const uint8_t *first = bytes;
    uint64_t state = crc;
    size_t at = 0;
    if (has_instructions) {
        for (; size - at >= 8; at += 8) state = add_word(state, first + at);
    }
    for (; at < size; at++) state = state >> 8 ^ table[(state ^ first[at]) & 0xff];
    return (uint32_t)state;
}

void dq_crc32c_of_quarters(uint32_t crcs[4], const void *bytes, size_t size) {
    pthread_once(&once, prepare);
    const uint8_t *first = bytes;
    size_t quarter = size / 4;
    if (!has_instructions) {
        for (size_t i = 0; i < 4; i++) crcs[i] = dq_crc32c(0, first + i * quarter, quarter);
        return;
    }
    // The processor works on the lanes at the same time, because they do not depend on each other.
    uint64_t lanes[4] = {0};
    for (size_t at = 0; at < quarter; at += 8) {
        lanes[0] = add_word(lanes[0], first + at);
        lanes[1] = add_word(lanes[1], first + at + quarter);
        lanes[2] = add_word(lanes[2], first + at + 2 * quarter);
        lanes[3] = add_word(lanes[3], first + at + 3 * quarter);
    }
    for (size_t i = 0; i < 4; i++) crcs[i] = (uint32_t)lanes[i];
}
