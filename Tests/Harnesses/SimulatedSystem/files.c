// The disk of a machine is a real folder. This file limits its size, lets calls fail and syncs take time, and records
// the bytes that these have not made durable yet.
#include "system.h"

#include <fcntl.h>
#include <ftw.h>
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

const char *on_disk(const char *path) {
    if (!is_simulated()) return NULL;
    size_t length = strlen(own_machine()->disk);
    if (length == 0 || strncmp(path, own_machine()->disk, length) != 0) return NULL;
    return path[length] == '/' || path[length] == 0 ? path + length : NULL;
}

const char *path_of(int number, char path[PATH_MAX]) {
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", number);
    ssize_t length = readlink(link, path, PATH_MAX - 1);
    path[length < 0 ? 0 : length] = 0;
    return path;
}

struct descriptor *examined(int number) {
    struct descriptor *descriptor = descriptor_of(number);
    if (descriptor->kind != UNKNOWN) return descriptor;
    char path[PATH_MAX];
    struct stat status;
    bool is_pipe = fstat(number, &status) == 0 && S_ISFIFO(status.st_mode);
    descriptor->kind = is_pipe ? PIPE : *own_machine()->disk && on_disk(path_of(number, path)) ? DISK_FILE : OTHER;
    return descriptor;
}

static bool is_disk_file(int number) {
    return examined(number)->kind == DISK_FILE;
}

// The count of links cannot tell, because names.c keeps one.
static bool is_removed(int number) {
    char path[PATH_MAX];
    return strstr(path_of(number, path), " (deleted)") != NULL;
}

// MARK: Failures

bool fails(int number, enum call call) {
    if (!is_simulated()) return false;
    struct machine *machine = own_machine();
    int rate = machine->failure_rates[call];
    if (rate == 0 || !is_disk_file(number) || random_below((uint64_t)rate) != 0) return false;
    machine->failures[call]++;
    return true;
}

// Lets one in `rate` calls of a kind fail, or none if it is 0. Returns how many have failed so far.
EXPORT int simulated_fail_disk(int machine, enum call call, int rate) {
    world->machines[machine].failure_rates[call] = rate;
    return world->machines[machine].failures[call];
}

EXPORT int simulated_disk_errors(int machine) {
    const int *failures = world->machines[machine].failures;
    return failures[READ] + failures[WRITE] + failures[SYNC];
}

// MARK: The lock of the data directory

void check_lock(const char *path) {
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
        if (is_removed(number)) counted += status.st_size;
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
//
// Linux forgets to write the pages of a failed sync, but keeps them in its cache. After such a sync, the journal
// therefore remains, and also records each sync, as a change of the length 0 at one of these offsets.
enum { FAILED_SYNC = -1, LATER_SYNC = -2 };

static const char *journal_of(const struct stat *status, char path[PATH_MAX]) {
    snprintf(path, PATH_MAX, "%s.unsynced/%ju", own_machine()->disk, (uintmax_t)status->st_ino);
    return path;
}

static void record_change(int number, const struct stat *status, off_t offset, off_t count) {
    off_t replaced = offset < status->st_size ? earlier(count, status->st_size - offset) : 0;
    int64_t header[] = {status->st_size, offset, count};
    char path[PATH_MAX];
    struct iovec pieces[] = {{header, sizeof header}, {malloc((size_t)replaced + 1), (size_t)replaced}};
    ssize_t size = replaced > 0 ? REAL(pread)(number, pieces[1].iov_base, (size_t)replaced, offset) : 0;
    if (size < 0) {
        // The descriptor is only for writing.
        snprintf(path, sizeof path, "/proc/self/fd/%d", number);
        int file = REAL(open)(path, O_RDONLY);
        size = REAL(pread)(file, pieces[1].iov_base, (size_t)replaced, offset);
        REAL(close)(file);
    }
    int journal = REAL(open)(journal_of(status, path), O_WRONLY | O_CREAT | O_APPEND, 0600);
    if (size == replaced && REAL(writev)(journal, pieces, 2) < 0) stop("cannot write %s: %s", path, strerror(errno));
    free(pieces[1].iov_base);
    REAL(close)(journal);
}

// Prepares a change that gives the file at least this size, and replaces `count` bytes. Returns 0 or an error.
static int prepare(int number, off_t size, off_t offset, off_t count) {
    if (!is_disk_file(number)) return 0;
    preempt(10);
    char path[PATH_MAX];
    struct stat status;
    if (fstat(number, &status) != 0) return errno;
    if (has_unlocked && !is_removed(number)) check_lock(path_of(number, path));
    if (size > status.st_size && size - status.st_size > free_space()) return ENOSPC;
    if (status.st_nlink > 0) record_change(number, &status, offset, count);
    return 0;
}

ssize_t write_file(int number, const struct iovec *pieces, int count, off_t offset) {
    struct iovec part;
    if (fails(number, COPY_ON_WRITE)) return failure(ENOSPC);
    if (count > 0 && fails(number, WRITE)) {
        if (pieces->iov_len < 2 || random_below(2) == 0) return failure(EIO);
        part = (struct iovec){pieces->iov_base, 1 + random_below(pieces->iov_len - 1)};
        pieces = &part;
        count = 1;
    }
    off_t start = offset < 0 ? lseek(number, 0, SEEK_CUR) : offset, size = 0;
    for (int index = 0; index < count; index++) size += (off_t)pieces[index].iov_len;
    int code = prepare(number, start + size, start, size);
    if (code != 0) return failure(code);
    return offset < 0 ? REAL(writev)(number, pieces, count) : REAL(pwritev)(number, pieces, count, offset);
}

EXPORT ssize_t pwritev(int number, const struct iovec *pieces, int count, off_t offset) {
    if (offset < 0 || !is_disk_file(number)) return REAL(pwritev)(number, pieces, count, offset);
    return write_file(number, pieces, count, offset);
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
    // No power fails under a single host, so its syncs only take time.
    if (is_simulated() && world->is_alone) {
        while (world->now < own_machine()->hangs_until) block(NULL, world->now + SECOND / 10);
        uint64_t longest = 1000 + (uint64_t)(own_machine()->sync_time / MICROSECOND);
        block(NULL, world->now + (20 + (instant)random_below(longest)) * MICROSECOND);
        return 0;
    }
    if (!is_disk_file(number)) return REAL(fsync)(number);
    struct machine *machine = own_machine();
    block(NULL, world->now + 20 * MICROSECOND + (instant)random_below((uint64_t)machine->sync_time));
    while (world->now < machine->hangs_until) block(NULL, earlier(machine->hangs_until, world->now + SECOND / 10));
    char path[PATH_MAX];
    struct stat status;
    if (fstat(number, &status) != 0) return -1;
    bool has_failed = fails(number, SYNC);
    struct stat journal;
    if (S_ISDIR(status.st_mode)) {
        if (!has_failed) sync_names(status.st_ino);
    } else if (stat(journal_of(&status, path), &journal) == 0) {
        // The mode marks a journal that has a failed sync.
        if (has_failed) chmod(path, 0700);
        bool remains = has_failed || journal.st_mode & S_IXUSR;
        remains ? record_change(number, &status, has_failed ? FAILED_SYNC : LATER_SYNC, 0) : (void)REAL(unlink)(path);
    }
    return has_failed ? failure(EIO) : 0;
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

EXPORT ssize_t pread(int number, void *bytes, size_t count, off_t offset) {
    return fails(number, READ) ? failure(EIO) : REAL(pread)(number, bytes, count, offset);
}

EXPORT ssize_t pread64(int number, void *bytes, size_t count, off64_t offset) {
    return pread(number, bytes, count, offset);
}

// Some pages are not in memory.
EXPORT ssize_t preadv2(int number, const struct iovec *pieces, int count, off_t offset, int flags) {
    if (!is_simulated()) return REAL(preadv2)(number, pieces, count, offset, flags);
    if (flags & RWF_NOWAIT && random_below(8) == 0) return failure(EAGAIN);
    return fails(number, READ) ? failure(EIO) : preadv(number, pieces, count, offset);
}

// MARK: Opening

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

static int open_file(int directory, const char *name, int flags, mode_t mode) {
    char buffer[PATH_MAX];
    const char *path = flags & (O_CREAT | O_TRUNC) ? disk_path(directory, name, buffer) : NULL;
    bool is_new = path && access(path, F_OK) != 0;
    int number = REAL(openat)(directory, name, path ? flags & ~O_TRUNC : flags, mode);
    if (number < 0) return number;
    *descriptor_of(number) = (struct descriptor){0};
    if (is_new) record_creation(path);
    return path && !is_new && flags & O_TRUNC && ftruncate(number, 0) != 0 ? -1 : number;
}

EXPORT int openat(int directory, const char *name, int flags, ...) {
    va_list list;
    va_start(list, flags);
    mode_t mode = va_arg(list, mode_t);
    va_end(list);
    return is_simulated() ? open_file(directory, name, flags, mode) : REAL(openat)(directory, name, flags, mode);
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
        return open_file(AT_FDCWD, path, flags, mode);
    }
    // Calls within glibc may have closed the descriptor that last had this number.
    if (number >= 0) *descriptor_of(number) = (struct descriptor){0};
    return number;
}

EXPORT int open64(const char *path, int flags, ...) __attribute__((alias("open")));
