#include "relay/relay_reorder.h"

#include "base/planted.h"
#include "command/atomic/multi.h"
#include "ring/slot.h"

bool relay_reorder_is_on(const struct session *s)
{
    const struct reach *r = s->front->reach;
    return s->front->settings->pipeline_reorder && r->spaces.home[s->db] == SLOT_NO_HOME &&
           !(r->quorum >> s->db & 1);
}

bool relay_reorder_admits(const struct relay *y)
{
    if (!relay_reorder_is_on(y->gather.session) || (y->ordered && !PLANTED(reorder_passes_wide)))
        return false;
    /* A push that joins an EXEC or a script waits for no other partition. */
    return !(y->flags & CMD_PUSH) || y->execs + y->scripts > 0 || !relay_has_write_without_push(y);
}

struct placement {
    const struct front *front;
    int partition; /* of the last key; -1: none yet */
    bool apart;
};

static void place_keys(void *ctx, const struct command *cmd, const struct slice *argv, int argc,
                       unsigned db)
{
    struct placement *p = ctx;
    const struct node *node = p->front->node;
    const struct machine_spaces *spaces = &p->front->reach->spaces;
    p->apart |= command_asks_for_keys(cmd, argv, argc);
    command_foreach_key (k, cmd, argv, argc) {
        struct key key = machine_key_make(node, spaces, db, argv[k.at]);
        int partition = (int)slot_place(spaces->layer[db], key.partition, node->partitions);
        p->apart |= p->partition >= 0 && p->partition != partition;
        p->partition = partition;
    }
}

int relay_reorder_exec_partition(const struct session *s)
{
    struct placement p = {.front = s->front, .partition = -1};
    multi_each(s, place_keys, &p);
    return p.apart ? -1 : p.partition;
}
