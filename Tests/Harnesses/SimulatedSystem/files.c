// The disk of a machine is a real folder. This file limits its size, lets syncs take time, and records what they have
// not made durable yet. New, changed, and removed names are durable at once.
#include "system.h"

#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

// Whether this process has given up the lock of its data directory.
static bool has_unlocked;

static struct machine *own_machine(void) {
    return &world->machines[self->machine];
}

// Returns the rest of a path on this machine's disk, or NULL if it lies elsewhere.
static const char *on_disk(const char *path) {
    if (!is_simulated()) return NULL;
    size_t length = strlen(own_machine()->disk);
    return length > 0 && strncmp(path, own_machine()->disk, length) == 0 && path[length] == '/' ? path + length : NULL;
}

static const char *path_of(int number, char path[PATH_MAX]) {
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", number);
    ssize_t length = readlink(link, path, PATH_MAX - 1);
    path[length < 0 ? 0 : length] = 0;
    return path;
}

static bool is_disk_file(int number) {
    struct descriptor *descriptor = descriptor_of(number);
    char path[PATH_MAX];
    if (descriptor->kind == UNKNOWN) descriptor->kind = on_disk(path_of(number, path)) ? DISK_FILE : OTHER;
    return descriptor->kind == DISK_FILE;
}

// MARK: The lock of the data directory

static void check_lock(const char *path) {
    const char *name = on_disk(path);
    if (has_unlocked && name && strncmp(name, "/data/", 6) == 0) stop("%s changes after its node has ended", name);
}

EXPORT int flock(int number, int operation) {
    char path[PATH_MAX];
    const char *name = on_disk(path_of(number, path));
    int result = REAL(flock)(number, operation);
    static int holder = -1;
    if (result != 0 || !name || strcmp(name, "/data/lock") != 0) return result;
    if (operation & LOCK_EX) holder = number;
    if (number == holder) has_unlocked = operation & LOCK_UN;
    return 0;
}

// MARK: Names

// Names change at the most delicate moments of a node.
static void reach_name(const char *path) {
    if (!on_disk(path)) return;
    struct machine *machine = own_machine();
    if (machine->names_until_pause > 0 && --machine->names_until_pause == 0) machine->is_paused = true;
    preempt(machine->is_paused ? 1 : 2);
}

// Pauses the process of a machine just before or after it changes a name, at the given number of such moments from now.
// Returns the number of moments that were left.
EXPORT int simulated_pause_at_name(int machine, int count) {
    int rest = world->machines[machine].names_until_pause;
    world->machines[machine].names_until_pause = count;
    return rest;
}

EXPORT int rename(const char *from, const char *to) {
    reach_name(to);
    check_lock(to);
    int result = REAL(rename)(from, to);
    reach_name(to);
    return result;
}

EXPORT int unlink(const char *path) {
    reach_name(path);
    int result = REAL(unlink)(path);
    if (result == 0) check_lock(path);
    return result;
}

// MARK: Space

static int64_t counted;

static int count_file(const char *path, const struct stat *status, int kind, struct FTW *position) {
    (void)path, (void)position;
    if (kind == FTW_F) counted += status->st_size;
    return 0;
}

static int64_t used_space(const char *disk) {
    counted = 0;
    nftw(disk, count_file, 16, FTW_PHYS);
    struct stat status;
    for (int number = 0; number < DESCRIPTORS; number++) {
        if (descriptors[number].kind != DISK_FILE || fstat(number, &status) != 0) continue;
        if (status.st_nlink == 0) counted += status.st_size;
    }
    return counted;
}

static int64_t free_space(void) {
    if (own_machine()->capacity == 0) return (int64_t)1 << 36;
    int64_t space = own_machine()->capacity - used_space(own_machine()->disk);
    return space < 0 ? 0 : space;
}

static int describe_disk(struct statvfs *status) {
    int64_t size = own_machine()->capacity ? own_machine()->capacity : (int64_t)1 << 36;
    *status = (struct statvfs){.f_bsize = 4096, .f_frsize = 4096, .f_blocks = (fsblkcnt_t)size / 4096};
    status->f_bfree = status->f_bavail = (fsblkcnt_t)free_space() / 4096;
    return 0;
}

EXPORT int statvfs(const char *path, struct statvfs *status) {
    return on_disk(path) ? describe_disk(status) : REAL(statvfs)(path, status);
}

EXPORT int fstatvfs(int number, struct statvfs *status) {
    return is_disk_file(number) ? describe_disk(status) : REAL(fstatvfs)(number, status);
}

// Leaves only `space` bytes free on the disk of a machine, or makes the disk endless if `space` is negative.
EXPORT void simulated_limit_disk(int machine, int64_t space) {
    world->machines[machine].capacity = space < 0 ? 0 : used_space(world->machines[machine].disk) + space + 1;
}

// MARK: Changes

// The journal of a file is `DISK.unsynced/INODE`. For each change since the last sync, it has three 64-bit numbers and
// some bytes: the former size of the file, the offset and the length of the change, and the bytes that it has replaced.
// Those beyond the former size are left out.
static const char *journal_of(const struct stat *status, char path[PATH_MAX]) {
    snprintf(path, PATH_MAX, "%s.unsynced/%ju", own_machine()->disk, (uintmax_t)status->st_ino);
    return path;
}

static void record_change(int number, const struct stat *status, off_t offset, off_t count) {
    off_t replaced = offset < status->st_size ? earlier(count, status->st_size - offset) : 0;
    int64_t header[] = {status->st_size, offset, count};
    char path[PATH_MAX];
    // The descriptor itself may be only for writing.
    snprintf(path, sizeof path, "/proc/self/fd/%d", number);
    int file = REAL(open)(path, O_RDONLY);
    int journal = REAL(open)(journal_of(status, path), O_WRONLY | O_CREAT | O_APPEND, 0600);
    struct iovec pieces[] = {{header, sizeof header}, {calloc((size_t)replaced + 1, 1), (size_t)replaced}};
    if (file >= 0 &&
        (pread(file, pieces[1].iov_base, (size_t)replaced, offset) < 0 || REAL(writev)(journal, pieces, 2) < 0)) {
        stop("cannot write %s: %s", path, strerror(errno));
    }
    free(pieces[1].iov_base);
    REAL(close)(file);
    REAL(close)(journal);
}

// Prepares a change that gives the file at least this size, and replaces `count` bytes.
static int prepare(int number, off_t size, off_t offset, off_t count) {
    if (!is_disk_file(number)) return 0;
    preempt(10);
    char path[PATH_MAX];
    struct stat status;
    if (fstat(number, &status) != 0) return errno;
    if (has_unlocked && status.st_nlink > 0) check_lock(path_of(number, path));
    if (size > status.st_size && size - status.st_size > free_space()) return ENOSPC;
    if (status.st_nlink > 0) record_change(number, &status, offset, count);
    return 0;
}

int prepare_change(int number, off_t offset, off_t count) {
    return prepare(number, offset + count, offset, count);
}

EXPORT ssize_t pwritev(int number, const struct iovec *pieces, int count, off_t offset) {
    off_t size = 0;
    for (int index = 0; index < count; index++) size += (off_t)pieces[index].iov_len;
    int code = prepare_change(number, offset, size);
    return code ? failure(code) : REAL(pwritev)(number, pieces, count, offset);
}

EXPORT ssize_t pwrite(int number, const void *bytes, size_t count, off_t offset) {
    return pwritev(number, &(struct iovec){(void *)bytes, count}, 1, offset);
}

EXPORT ssize_t pwrite64(int number, const void *bytes, size_t count, off64_t offset) {
    return pwrite(number, bytes, count, offset);
}

EXPORT int ftruncate(int number, off_t size) {
    struct stat status;
    if (fstat(number, &status) != 0) return -1;
    int code = prepare(number, size, size, status.st_size > size ? status.st_size - size : 0);
    return code ? failure(code) : REAL(ftruncate)(number, size);
}

EXPORT int ftruncate64(int number, off64_t size) {
    return ftruncate(number, size);
}

EXPORT int posix_fallocate(int number, off_t offset, off_t count) {
    int code = prepare(number, offset + count, 0, 0);
    return code ? code : REAL(posix_fallocate)(number, offset, count);
}

EXPORT int fsync(int number) {
    // No power fails under a process that is alone, so its syncs only take time.
    if (is_simulated() && world->is_alone) return usleep(20 + (useconds_t)random_below(1000));
    if (!is_disk_file(number)) return REAL(fsync)(number);
    struct machine *machine = own_machine();
    block(NULL, world->now + 20 * MICROSECOND + (instant)random_below((uint64_t)machine->sync_time));
    while (world->now < machine->hangs_until) block(NULL, earlier(machine->hangs_until, world->now + SECOND / 10));
    char path[PATH_MAX];
    struct stat status;
    if (fstat(number, &status) != 0) return -1;
    REAL(unlink)(journal_of(&status, path));
    return 0;
}

EXPORT int fdatasync(int number) {
    return fsync(number);
}

// Sets the longest time that a sync takes, and lets none end for the duration `hang`.
EXPORT void simulated_slow_disk(int machine, instant sync_time, instant hang) {
    world->machines[machine].sync_time = sync_time;
    world->machines[machine].hangs_until = world->now + hang;
}

// MARK: Reading

// Some pages are not in memory.
EXPORT ssize_t preadv2(int number, const struct iovec *pieces, int count, off_t offset, int flags) {
    if (!is_simulated()) return REAL(preadv2)(number, pieces, count, offset, flags);
    return flags & RWF_NOWAIT && random_below(8) == 0 ? failure(EAGAIN) : preadv(number, pieces, count, offset);
}

static int file_with(const void *bytes, size_t count) {
    int file = memfd_create("simulated", MFD_CLOEXEC);
    return REAL(pwrite)(file, bytes, count, 0) < 0 ? -1 : file;
}

// The limits and the statistics of the real machine must not change a run.
static bool describes_host(const char *path) {
    return strncmp(path, "/sys/", 5) == 0 || strcmp(path, "/proc/self/cgroup") == 0 ||
           strcmp(path, "/proc/self/mountinfo") == 0;
}

EXPORT FILE *fopen(const char *path, const char *mode) {
    if (!is_simulated() || !describes_host(path)) return REAL(fopen)(path, mode);
    errno = ENOENT;
    return NULL;
}

EXPORT int open(const char *path, int flags, ...) {
    va_list list;
    va_start(list, flags);
    mode_t mode = va_arg(list, mode_t);
    va_end(list);
    int number, end = 0;
    if (!is_simulated()) return REAL(open)(path, flags, mode);
    if (describes_host(path)) return failure(ENOENT);
    if (strcmp(path, "/dev/urandom") == 0) {
        char bytes[256];
        random_bytes(bytes, sizeof bytes);
        number = file_with(bytes, sizeof bytes);
    } else if (sscanf(path, "/proc/%*[0-9]/stat%n", &end) == 0 && end > 0) {
        // Dispatch looks up whether its threads sleep.
        static const char sleeping[] = "1 (thread) S";
        number = file_with(sleeping, sizeof sleeping);
    } else {
        number = REAL(open)(path, flags, mode);
    }
    // Calls within glibc may have closed the descriptor that last had this number.
    if (number >= 0) *descriptor_of(number) = (struct descriptor){0};
    return number;
}

EXPORT int open64(const char *path, int flags, ...) __attribute__((alias("open")));
