// A preloaded library that gives a process the name in HOSTNAME, and resolves hosts without DNS. Each host is a file in
// the folder RECIPE_HOSTS, with one address in each line. If a file HOST.cached exists too, all processes share
// a cache that keeps each answer for 30 seconds, like CoreDNS.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <utime.h>

int gethostname(char *name, size_t size) {
    const char *host = getenv("HOSTNAME");
    snprintf(name, size, "%s", host ? host : "localhost");
    return 0;
}

// The harness replaces a host's file instead of writing to it, so a hard link keeps an answer.
static FILE *open_answer(const char *host) {
    const char *folder = getenv("RECIPE_HOSTS");
    char current[PATH_MAX], flag[PATH_MAX], answer[PATH_MAX], next[PATH_MAX];
    snprintf(current, sizeof current, "%s/%s", folder, host);
    snprintf(flag, sizeof flag, "%s/%s.cached", folder, host);
    snprintf(answer, sizeof answer, "%s/%s.answer", folder, host);
    snprintf(next, sizeof next, "%s/%s.%d", folder, host, gettid());
    if (access(flag, F_OK) != 0) return fopen(current, "re");
    struct stat status;
    if (stat(answer, &status) != 0 || time(NULL) - status.st_mtime >= 30) {
        if (link(current, next) != 0 || utime(next, NULL) != 0 || rename(next, answer) != 0) return NULL;
        // If both names were links to one file, rename has kept them.
        unlink(next);
    }
    return fopen(answer, "re");
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};
    numeric.ai_flags = AI_NUMERICHOST;
    char address[64];
    FILE *file = open_answer(host ? host : "-");
    if (!file) return real(host, service, &numeric, result);
    // glibc frees the entries of a list one by one, so lists can be joined.
    struct addrinfo **end = result;
    *end = NULL;
    while (fscanf(file, "%63s", address) == 1 && real(address, service, &numeric, end) == 0) {
        while (*end) end = &(*end)->ai_next;
    }
    fclose(file);
    return *result ? 0 : EAI_NONAME;
}
