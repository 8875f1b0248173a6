// The syntax of addresses, which is the same as that of DqliteAddress in Swift.
#include "internal.h"

#include <sys/un.h>

bool dqlc_address_parse(const char *text, struct dqlc_address *address) {
    size_t size = strlen(text);
    *address = (struct dqlc_address){0};
    if (size >= DQLC_ADDRESS_SIZE) return false;
    if (strchr(text, '/')) {
        memcpy(address->host, text, size);
        return size < sizeof((struct sockaddr_un *)NULL)->sun_path && !strstr(text, "://");
    }
    const char *colon = strrchr(text, ':');
    if (!colon) return false;
    const char *port = colon + 1;
    size_t digits = strspn(port, "0123456789");
    if (digits == 0 || digits >= sizeof address->port || port[digits] != 0 || atol(port) > 65535) return false;
    memcpy(address->port, port, digits);
    size = (size_t)(colon - text);
    if (size >= 2 && text[0] == '[' && text[size - 1] == ']') {
        text += 1;
        size -= 2;
    } else if (memchr(text, ':', size)) {
        return false;
    }
    memcpy(address->host, text, size);
    return size > 0;
}

int dqlc_addresses_parse(const char *text, struct dqlc_addresses *addresses, struct dqlc_error *error) {
    static const char separators[] = ", \t\r\n";
    while (*(text += strspn(text, separators))) {
        if (addresses->count == DQLC_MAXIMUM_ADDRESSES) {
            return dqlc_fail(
                error, DQLITE_CLIENT_MISUSE, "more than %d addresses; list only some nodes", DQLC_MAXIMUM_ADDRESSES);
        }
        size_t size = strcspn(text, separators);
        size_t kept = size < DQLC_ADDRESS_SIZE ? size : DQLC_ADDRESS_SIZE - 1;
        char *item = addresses->items[addresses->count++];
        memcpy(item, text, kept);
        item[kept] = 0;
        struct dqlc_address address;
        if (kept < size || !dqlc_address_parse(item, &address)) {
            return dqlc_fail(
                error, DQLITE_CLIENT_MISUSE,
                "invalid address \"%s\": expected HOST:PORT, [IPV6]:PORT, or the path of a socket", item);
        }
        text += size;
    }
    if (addresses->count > 0) return DQLITE_CLIENT_OK;
    return dqlc_fail(error, DQLITE_CLIENT_MISUSE, "the list of addresses is empty; add at least one node");
}
