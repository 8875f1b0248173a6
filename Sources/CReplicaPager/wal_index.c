// A WAL-index in heap memory: the header and hash tables of SQLite's wal.c. All connections of a view get the same
// memory from xShmMap and keep pointers to it, so regions are never moved or freed while the view exists.

#include <stdlib.h>
#include <string.h>

#include "internal.h"

#define WALINDEX_MAX_VERSION 3007000
#define WALINDEX_CKPT_OFFSET (2 * sizeof(WalIndexHdr))
#define WALINDEX_HDR_SIZE (WALINDEX_CKPT_OFFSET + sizeof(WalCkptInfo))
#define HASHTABLE_NSLOT (2 * HASHTABLE_NPAGE)
#define HASHTABLE_HASH_1 383
#define HASHTABLE_OFFSET (HASHTABLE_NPAGE * sizeof(uint32_t))

_Static_assert(sizeof(WalIndexHdr) == 48, "layout of SQLite's WAL-index header");
_Static_assert(WALINDEX_HDR_SIZE == 136, "layout of SQLite's WAL-index header");
_Static_assert(HASHTABLE_NPAGE_ONE == HASHTABLE_NPAGE - WALINDEX_HDR_SIZE / sizeof(uint32_t), "frames in region 0");

// MARK: Regions

// Returns the memory in a slot. If there is none and `extend` is true, allocates it.
static void *memory_in(rp_wal_index *index, _Atomic(void *) *slot, unsigned size, bool extend) {
    void *memory = atomic_load_explicit(slot, memory_order_acquire);
    if (memory != NULL || !extend) return memory;
    void *fresh = calloc(1, size);
    if (fresh == NULL) return NULL;
    if (!atomic_compare_exchange_strong(slot, &memory, fresh)) {
        free(fresh); // another thread was faster
        return memory;
    }
    atomic_fetch_add_explicit(&index->size, size, memory_order_relaxed);
    return fresh;
}

uint8_t *rp_wal_index_region(rp_wal_index *index, int number, bool extend) {
    if (number < 0 || number >= MAXIMUM_REGIONS) return NULL;
    _Atomic(void *) *group =
        memory_in(index, &index->groups[number / GROUP_REGIONS], GROUP_REGIONS * sizeof *group, extend);
    return group == NULL ? NULL : memory_in(index, &group[number % GROUP_REGIONS], WALINDEX_PGSZ, extend);
}

int rp_wal_index_init(rp_wal_index *index) {
    index->first = rp_wal_index_region(index, 0, true);
    return index->first == NULL ? SQLITE_NOMEM : SQLITE_OK;
}

void rp_wal_index_destroy(rp_wal_index *index) {
    for (int i = 0; i < REGION_GROUPS; i++) {
        _Atomic(void *) *group = atomic_load(&index->groups[i]);
        for (int k = 0; group != NULL && k < GROUP_REGIONS; k++) free(atomic_load(&group[k]));
        free((void *)group);
    }
}

// Returns the region that contains a frame, like walFramePage().
static int region_of_frame(uint32_t frame) {
    return (int)((frame + HASHTABLE_NPAGE - HASHTABLE_NPAGE_ONE - 1) / HASHTABLE_NPAGE);
}

int rp_wal_index_reserve(rp_wal_index *index, uint32_t first, uint32_t last) {
    int lowest = region_of_frame(first), highest = region_of_frame(last), number = highest;
    // The regions of a half are allocated in order.
    while (number > lowest && rp_wal_index_region(index, number - 1, false) == NULL) number--;
    for (; number <= highest; number++) {
        if (rp_wal_index_region(index, number, true) == NULL) return SQLITE_NOMEM;
    }
    return SQLITE_OK;
}

// MARK: Hash tables

// The hash table of the frames after iZero.
typedef struct hash_table {
    uint16_t *aHash;
    uint32_t *aPgno;
    uint32_t iZero;
} hash_table;

static hash_table table_of_region(rp_wal_index *index, int number) {
    uint8_t *region = rp_wal_index_region(index, number, false);
    RP_REQUIRE(region != NULL);
    hash_table table = {.aHash = (uint16_t *)(region + HASHTABLE_OFFSET), .aPgno = (uint32_t *)region, .iZero = 0};
    if (number == 0) {
        table.aPgno += WALINDEX_HDR_SIZE / sizeof(uint32_t);
    } else {
        table.iZero = (uint32_t)(HASHTABLE_NPAGE_ONE + (uint32_t)(number - 1) * HASHTABLE_NPAGE);
    }
    return table;
}

static uint32_t first_key(uint32_t pgno) { return (pgno * HASHTABLE_HASH_1) & (HASHTABLE_NSLOT - 1); }
static uint32_t next_key(uint32_t key) { return (key + 1) & (HASHTABLE_NSLOT - 1); }

// Searches like walFindFrame(), while frames are added. At least half of the slots are empty, so each chain ends.
uint32_t rp_wal_index_find(rp_wal_index *index, uint32_t pgno, uint32_t after, uint32_t last) {
    if (last <= after) return 0;
    uint32_t found = 0;
    for (int number = region_of_frame(last); found == 0 && number >= region_of_frame(after + 1); number--) {
        hash_table table = table_of_region(index, number);
        uint32_t key = first_key(pgno), idx;
        for (; (idx = __atomic_load_n(&table.aHash[key], __ATOMIC_ACQUIRE)) != 0; key = next_key(key)) {
            uint32_t frame = table.iZero + idx;
            if (frame > after && frame <= last && frame > found && table.aPgno[idx - 1] == pgno) found = frame;
        }
    }
    return found;
}

// Adds a frame to the hash tables, like walIndexAppend(). There are never leftover entries above mxFrame to remove,
// because appended frames are never rolled back.
void rp_wal_index_append(rp_wal_index *index, uint32_t frame, uint32_t pgno) {
    hash_table table = table_of_region(index, region_of_frame(frame));
    uint16_t *aHash = table.aHash;
    uint32_t *aPgno = table.aPgno;
    uint32_t idx = frame - table.iZero;
    if (idx == 1) {
        // This is the first frame of the region, so clear the entries from the last use of this half. No reader
        // needs them, because a snapshot with these frames would have prevented the switch.
        memset(aPgno, 0, (size_t)((uint8_t *)(aHash + HASHTABLE_NSLOT) - (uint8_t *)aPgno));
    }
    uint32_t key = first_key(pgno);
    for (uint32_t collisions = 0; aHash[key] != 0; collisions++) {
        RP_REQUIRE(collisions < idx);
        key = next_key(key);
    }
    __atomic_store_n(&aPgno[idx - 1], pgno, __ATOMIC_RELAXED);
    __atomic_store_n(&aHash[key], (uint16_t)idx, __ATOMIC_RELEASE);
}

// MARK: Header

static WalIndexHdr *live_header(rp_wal_index *index) {
    return (WalIndexHdr *)index->first;
}

WalIndexHdr rp_wal_index_header(rp_wal_index *index) {
    return *live_header(index);
}

// Returns mxFrame from the copy of the header that SQLite writes last. Readers accept a header only if both copies are
// equal.
uint32_t rp_wal_index_mxFrame(rp_wal_index *index) {
    return __atomic_load_n(&live_header(index)->mxFrame, __ATOMIC_ACQUIRE);
}

static WalCkptInfo *ckpt_info(rp_wal_index *index) {
    return (WalCkptInfo *)((uint8_t *)live_header(index) + WALINDEX_CKPT_OFFSET);
}

uint32_t rp_wal_index_nBackfill(rp_wal_index *index) {
    return __atomic_load_n(&ckpt_info(index)->nBackfill, __ATOMIC_ACQUIRE);
}

void rp_wal_index_set_nBackfill(rp_wal_index *index, uint32_t nBackfill) {
    __atomic_store_n(&ckpt_info(index)->nBackfillAttempted, nBackfill, __ATOMIC_RELAXED);
    __atomic_store_n(&ckpt_info(index)->nBackfill, nBackfill, __ATOMIC_RELEASE);
}

// Computes the checksum of a header like walChecksumBytes(), in native byte order over the first 40 bytes.
static void header_checksum(const WalIndexHdr *header, uint32_t out[2]) {
    uint32_t words[sizeof *header / sizeof(uint32_t)];
    memcpy(words, header, sizeof *header);
    uint32_t s1 = 0, s2 = 0;
    for (int i = 0; i < 10; i += 2) {
        s1 += words[i] + s2;
        s2 += words[i + 1] + s1;
    }
    out[0] = s1;
    out[1] = s2;
}

static void store_header(WalIndexHdr *live, const WalIndexHdr *header) {
    uint32_t words[sizeof *header / sizeof(uint32_t)];
    memcpy(words, header, sizeof words);
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        __atomic_store_n((uint32_t *)live + i, words[i], __ATOMIC_RELAXED);
    }
    atomic_thread_fence(memory_order_seq_cst);
}

// Writes both copies of the header, like walIndexWriteHdr(). iChange increases with every header for as long as the
// view exists. It tells connections that their cached pages are stale, even if mxFrame and nPage are the same as before
// a reset. It can wrap around, so a salt counts the resets. It begins just below its end, so that every test wraps it.
//
// Readers need no lock. A reader that finds two different copies of the header requests the WRITE lock, gets
// SQLITE_BUSY, and tries again. No connection may hold the WRITE lock.
void rp_wal_index_publish(rp_wal_index *index, uint32_t mxFrame, uint32_t nPage) {
    static const uint16_t one = 1;
    WalIndexHdr *live = live_header(index);
    WalIndexHdr next = *live;
    next.iVersion = WALINDEX_MAX_VERSION;
    next.iChange = live->isInit ? live->iChange + 1 : UINT32_MAX - 16;
    next.isInit = 1;
    next.bigEndCksum = *(const uint8_t *)&one == 0;
    next.szPage = RP_PAGE_SIZE;
    next.mxFrame = mxFrame;
    next.nPage = nPage;
    if (mxFrame < live->mxFrame) next.aSalt[0]++;
    if (RP_DEFECT == DEFECT_CHANGE_COUNTER_RESET) next.iChange = next.aSalt[0] = mxFrame;
    header_checksum(&next, next.aCksum);
    atomic_thread_fence(memory_order_release);
    store_header(&live[1], &next);
    store_header(&live[0], &next);
}
