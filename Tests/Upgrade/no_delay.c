// A library that scripts/test-upgrade preloads into the released programs, so that an ordinary user can run them.
//
// They set the option TCP_NODELAY at the level SOL_SOCKET. There, its number means SO_DEBUG, which needs CAP_NET_ADMIN.
#define _GNU_SOURCE
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int setsockopt(int descriptor, int level, int name, const void *value, socklen_t size) {
    if (level == SOL_SOCKET && name == SO_DEBUG) {
        level = IPPROTO_TCP;
        name = TCP_NODELAY;
    }
    return (int)syscall(SYS_setsockopt, descriptor, level, name, value, size);
}
