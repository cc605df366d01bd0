/* Denied commands and failed logins, for ACL LOG. Each shard has its own list, and ACL LOG merges
 * them. A repeat within a minute only raises the existing entry's count. The latest DENIALS_MAX
 * entries are kept. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"

#define DENIALS_MAX             128
#define DENIAL_OBJECT_BYTES_MAX 1024 /* longer keys are truncated */
#define DENIAL_SAME_US          60000000

struct front;
struct session;

enum denial_reason { DENIED_COMMAND, DENIED_KEY, DENIED_CHANNEL, DENIED_LOGIN, DENIED_CERT };
enum denial_where { DENIED_PLAINLY, DENIED_IN_MULTI, DENIED_IN_SCRIPT };

struct denial {
    struct list_node link; /* front->denials */
    uint64_t count, at_us; /* at_us: monotonic time of the latest occurrence */
    uint64_t first_us;     /* ... and of the first */
    uint64_t created_ms;   /* Unix time of the first */
    uint64_t id;           /* rises with each new entry of the node */
    uint8_t reason, where;
    char *user, *client; /* the user's name, and a description of the connection */
    char *object;        /* the command, key or channel; for a login: AUTH, HELLO or TLS */
    size_t object_len;
};

struct denials {           /* one per shard */
    struct list_head list; /* newest first */
    unsigned count;
};

void denials_init(struct denials *denials);
void denials_clear(struct denials *denials);
/* Whether the two are duplicates: equal except for the client, and within DENIAL_SAME_US. */
bool denial_same(const struct denial *a, const struct denial *b);

struct denial_what {
    enum denial_reason reason;
    enum denial_where where;
    struct slice user, object;
};
/* Records a denial, also in the shard's metrics. `s` is NULL for a script that does not run on its
 * client's shard. */
void denials_add(struct front *f, const struct session *s, const struct denial_what *what);
