#include "sim/replica/replica_post.h"

#include <string.h>

bool replica_post_read(struct replica_rig *rig, const struct letter *letter,
                       struct raft_message *ret_message)
{
    struct slice bytes = letter->bytes;
    if (rig->hosts[letter->to].core == NULL)
        return false;
    if (message_decode(&bytes, ret_message) == 0 && bytes.len == 0)
        return true;
    world_fail(rig->world, "message", "replica %u sends what can't be read", letter->from + 1);
    return false;
}

void replica_post(struct replica_rig *rig, const struct letter *letter)
{
    BUFFER_AUTO struct buffer frame = {0};
    struct raft_message m;
    buffer_append_slice(&frame, letter->bytes);
    struct letter lent = *letter;
    lent.bytes = buffer_slice(&frame);
    if (!replica_post_read(rig, &lent, &m))
        return;
    world_trace(rig->world, letter->to + 1, message_name(m.code), {"from", m.from},
                {"bytes", letter->bytes.len});
    replica_message(rig->hosts[letter->to].core, &m);
    if (frame.len > 0)
        memset(frame.data, 0xdd, frame.len); /* exposes a core that keeps pointers into the frame */
}
