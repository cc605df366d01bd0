#include "cluster/status/cluster_recovery_text.h"

#include <inttypes.h>

#include "base/number.h"
#include "base/plural.h"
#include "cluster/view/cluster_look.h"

/* "node n2" `before` "3 partitions" `after`, and the other node's name if there is one */
static const struct {
    const char *name, *before, *after;
} words[RECOVERY_KINDS] = {
    [RECOVERY_BLOCKED] = {"blocked", "leads", " where writes wait for damaged rows"},
    [RECOVERY_STALLED] = {"stalled", "leads", " where writes can't be stored or applied"},
    [RECOVERY_LOG_STALLED] = {"log_stalled", "leads", ", which applies no changes"},
    [RECOVERY_NO_COPY] = {"no_copy", "can't heal", ": no node has a whole copy"},
    [RECOVERY_LAST_COPY] = {"last_copy", "can't heal", " without the whole copy on node "},
    [RECOVERY_WAITS] = {"waits", "can't heal", " without node "},
    [RECOVERY_NO_ROOM] = {"no_room", "can't heal", ": it could not store the copy"},
    [RECOVERY_HEALS] = {"heals", "is healing damaged rows of", ""},
    [RECOVERY_REPAIR] = {"repair", "copies whole rows of", ""},
    [RECOVERY_SNAPSHOT] = {"snapshot", "gets a snapshot of", ""},
    [RECOVERY_LOG] = {"log", "catches up with", ""},
    [RECOVERY_HEALED] = {"healed", "has healed damaged rows of", " in the last 10 minutes"},
    [RECOVERY_NO_FLUSH] = {"no_flush", "refuses writes of", ": its flushes fail"},
    [RECOVERY_ONE_COPY] = {"one_copy", "can heal", " only from node "},
    [RECOVERY_MOVE_WAITS] = {"move_waits", "keeps", " until another copy is whole"},
    [RECOVERY_OUTPACED] = {"outpaced", "falls behind in", ""},
    [RECOVERY_DIVERGED] = {"diverged", "has diverged in", ": it has writes that the leader lacks"},
};

const char *cluster_recovery_kind(const struct recovery_note *n)
{
    return words[n->kind].name;
}

void cluster_recovery_say(const struct cluster_view *view, const struct recovery_note *n,
                          struct buffer *out)
{
    char sent[NUMBER_SIZE_TEXT_BYTES], total[NUMBER_SIZE_TEXT_BYTES];
    buffer_printf(out, "node %s %s ", cluster_look_name(view, n->node), words[n->kind].before);
    if (n->partitions > 1)
        buffer_printf(out, "%" PRIu64 " partitions", n->partitions);
    else if (n->first == ring_map_partitions(cluster_state_map(view->state)))
        buffer_append_str(out, "the cluster log");
    else
        buffer_printf(out, "partition %" PRIu64, n->first);
    buffer_printf(out, "%s%s", words[n->kind].after,
                  n->other != 0 ? cluster_look_name(view, n->other) : "");
    if (n->kind == RECOVERY_LOG)
        buffer_printf(out, ": %" PRIu64 " %s behind", COUNTED(n->behind, "entry", "entries"));
    else if (n->kind == RECOVERY_OUTPACED)
        buffer_printf(out, ": it copies %s/s, and clients write %s/s",
                      number_format_size(sent, n->sent), number_format_size(total, n->total));
    else if (n->total > 0)
        buffer_printf(out, ": %s of about %s", number_format_size(sent, n->sent),
                      number_format_size(total, n->total));
    if (n->attempt > 0)
        buffer_printf(out, ", attempt %" PRIu64, n->attempt);
    if (n->still > 0)
        buffer_printf(out, "; no progress in %" PRIu64 " %s",
                      COUNTED(n->still, "partition", "partitions"));
}
