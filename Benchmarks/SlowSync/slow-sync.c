// Preload this library into a program to simulate a slower disk: each fsync and fdatasync takes SLOW_SYNC_MICROSECONDS
// longer. If SLOW_SYNC_TALLY names an existing file, each one also appends a byte to it.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

typedef int sync_function(int);

static void count(void) {
    const char *path = getenv("SLOW_SYNC_TALLY");
    if (path == NULL) return;
    int fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (fd < 0 || write(fd, ".", 1) != 1) abort();
    close(fd);
}

static int slowly(const char *name, int fd) {
    sync_function *sync = (sync_function *)dlsym(RTLD_NEXT, name);
    if (sync == NULL) return errno = ENOSYS, -1;
    int result = sync(fd), code = errno;
    const char *text = getenv("SLOW_SYNC_MICROSECONDS");
    long microseconds = text == NULL ? 0 : strtol(text, NULL, 10);
    if (microseconds > 0) {
        struct timespec rest = {microseconds / 1000000, microseconds % 1000000 * 1000};
        while (nanosleep(&rest, &rest) != 0 && errno == EINTR) {}
    }
    count();
    errno = code;
    return result;
}

int fsync(int fd) { return slowly("fsync", fd); }
int fdatasync(int fd) { return slowly("fdatasync", fd); }
