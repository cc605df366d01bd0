/* What users were refused, and logins that failed: ACL LOG. Each shard has its own list, and ACL
 * LOG merges them. The same again within a minute is counted, not listed. At most DENIALS_MAX are
 * kept, the latest. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"

#define DENIALS_MAX             128
#define DENIAL_OBJECT_BYTES_MAX 1024 /* of a key; the rest is not kept */
#define DENIAL_SAME_US          60000000

struct front;
struct session;

enum denial_reason { DENIED_COMMAND, DENIED_KEY, DENIED_CHANNEL, DENIED_LOGIN, DENIED_CERT };
enum denial_where { DENIED_PLAINLY, DENIED_IN_MULTI, DENIED_IN_SCRIPT };

struct denial {
    struct list_node link; /* front->denials */
    uint64_t count, at_us; /* monotonic: of the last time */
    uint8_t reason, where;
    char *user, *client; /* who, and from which connection */
    char *object;        /* the command, key or channel; of a login AUTH, HELLO or TLS */
    size_t object_len;
};

struct denials {           /* of a shard */
    struct list_head list; /* newest first */
    unsigned count;
};

void denials_init(struct denials *denials);
void denials_clear(struct denials *denials);
bool denial_same(const struct denial *a, const struct denial *b); /* but for when and from where */

struct denial_what {
    enum denial_reason reason;
    enum denial_where where;
    struct slice user, object;
};
/* Counts it in the shard's metrics, too. s NULL: of a script that runs away from its client's home.
 */
void denials_add(struct front *f, const struct session *s, const struct denial_what *what);
