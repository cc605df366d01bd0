/* Where a server is: host[:port], [::1]:port, a Unix socket, or a redis:// address. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "client/failure.h"

#define ADDRESS_HOST_BYTES_MAX 255
#define ADDRESS_PORT           7400
#define ADDRESS_REDIS_PORT     6379

struct address {
    char host[ADDRESS_HOST_BYTES_MAX + 1];
    uint16_t port;
    bool is_socket; /* `host` is the path of a Unix socket, and `port` is 0 */
};

#define ADDRESS_LIST_MAX 16

struct address_list {
    unsigned count;
    struct address items[ADDRESS_LIST_MAX];
};

/* A text without a port leaves ret_address->port as it is. */
int address_parse(const char *text, struct failure *failure, struct address *ret_address);

/* Several of them, with commas between. Those without a port get that of the list's first one. */
int address_parse_list(const char *text, struct failure *failure, struct address_list *ret_list);

int address_of_socket(const char *path, struct failure *failure, struct address *ret_address);

bool address_equal(const struct address *a, const struct address *b);

/* "host:port", with brackets where the host has colons; or the socket's path. */
void address_append(struct buffer *out, const struct address *address);

#define ADDRESS_PASSWORD_BYTES_MAX 255

/* redis://, or rediss:// for TLS: redis://[user[:password]@]host[:port][/keyspace] */
struct address_url {
    struct address address;
    char user[256], password[ADDRESS_PASSWORD_BYTES_MAX + 1]; /* decoded; "" when absent */
    int keyspace;
    bool has_keyspace; /* the address names it; else it is 0 */
    bool tls;
};

int address_parse_url(const char *text, struct failure *failure, struct address_url *ret_url);
