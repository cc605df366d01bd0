#include "cluster/state/cluster_libraries.h"

#include "base/bytes.h"
#include "base/hash.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "node/libraries.h"
#include "node/node.h"
#include "wire/version.h"

#define SENDER_BYTES      16
#define SENDERS_BYTES_MAX (512 * SENDER_BYTES)

static bool is_on(const struct cluster_state *s)
{
    return (s->features >> WIRE_FEATURE_FUNCTIONS & 1) != 0;
}

uint64_t cluster_libraries_epoch(const struct cluster_state *s)
{
    return s->libraries_epoch;
}

struct slice cluster_libraries(const struct cluster_state *s)
{
    return buffer_slice(&s->libraries);
}

/* Whether the libraries are already as the change would make them. */
static bool is_in_effect(const struct cluster_state *s, struct slice change)
{
    BUFFER_AUTO struct buffer set = {0}, replacing = {0};
    char error[LIBRARIES_ERROR_BYTES];
    buffer_append_slice(&set, cluster_libraries(s));
    buffer_append_slice(&replacing, change);
    if (change.len > 0 && change.data[0] == LIBRARIES_APPEND)
        replacing.data[0] = LIBRARIES_REPLACE;
    int st = libraries_apply(&set, buffer_slice(&replacing), error);
    return st == ST_NOTFOUND || (st == 0 && slice_equal(buffer_slice(&set), cluster_libraries(s)));
}

bool cluster_libraries_may_repeat(const struct cluster_state *s, const struct cluster_libraries *c)
{
    uint64_t hash = hash_bytes(0, c->change.data, c->change.len);
    for (size_t end = s->library_senders.len; end >= SENDER_BYTES; end -= SENDER_BYTES) {
        const uint8_t *row = s->library_senders.data + end - SENDER_BYTES;
        uint64_t node = bytes_get_u64(row + sizeof(hash));
        if (bytes_get_u64(row) == hash && (node == 0 || node == c->sender))
            return node != c->sender && is_in_effect(s, c->change);
    }
    return false;
}

static void add_sender(struct buffer *senders, struct slice change, uint64_t node)
{
    if (senders->len >= SENDERS_BYTES_MAX) {
        senders->len -= SENDER_BYTES;
        memmove(senders->data, senders->data + SENDER_BYTES, senders->len);
    }
    buffer_append_u64(senders, hash_bytes(0, change.data, change.len));
    buffer_append_u64(senders, node);
}

int cluster_do_libraries(struct cluster_state *s, const struct cluster_libraries *c,
                         struct cluster_result *result)
{
    char error[LIBRARIES_ERROR_BYTES];
    if (!is_on(s))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_FUNCTIONS);
    bool in_effect = is_in_effect(s, c->change);
    int st = libraries_apply(&s->libraries, c->change, error);
    if (st == 0 && in_effect)
        return 0;
    if (st < 0 && !cluster_libraries_may_repeat(s, c))
        return cluster_refuse(result, st, "%s", error);
    cluster_begin(s);
    if (st == 0) {
        s->libraries_epoch = ring_map_epoch(s->map);
        add_sender(&s->library_senders, c->change, 0);
    }
    add_sender(&s->library_senders, c->change, c->sender);
    return 0;
}

void cluster_libraries_note(struct node *node, const struct cluster_state *s)
{
    if (s->libraries_epoch > node->libraries_epoch)
        __atomic_store_n(&node->libraries_epoch, s->libraries_epoch, __ATOMIC_RELEASE);
}

bool cluster_libraries_bring(const struct node *node, const struct cluster_state *s,
                             struct buffer *out)
{
    BUFFER_AUTO struct buffer change = {0};
    if (node->libraries.len == 0 || s->libraries_epoch != 0 || s->member_count > 0)
        return false;
    buffer_append_u8(&change, LIBRARIES_APPEND);
    buffer_append_slice(&change, buffer_slice(&node->libraries));
    const struct cluster_command command = {.code = CLUSTER_LIBRARIES,
                                            .libraries = {.change = buffer_slice(&change)}};
    cluster_command_encode(out, &command);
    return true;
}
