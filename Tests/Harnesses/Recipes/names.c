// A preloaded library that gives a process the name in HOSTNAME, and resolves hosts without DNS. Each host is a file in
// the folder RECIPE_HOSTS, with one address in each line.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int gethostname(char *name, size_t size) {
    const char *host = getenv("HOSTNAME");
    snprintf(name, size, "%s", host ? host : "localhost");
    return 0;
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};
    numeric.ai_flags = AI_NUMERICHOST;
    char path[PATH_MAX], address[64];
    snprintf(path, sizeof path, "%s/%s", getenv("RECIPE_HOSTS"), host ? host : "-");
    FILE *file = fopen(path, "re");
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
