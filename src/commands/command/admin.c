#include "command/admin.h"

#include <ctype.h>
#include <string.h>

#include "command/front_state.h"

void reply_subcommand_error(struct call *c)
{
    char container[32];
    size_t len = strcspn(c->command->name, "|");
    CHECK(len < sizeof(container));
    for (size_t i = 0; i < len; i++)
        container[i] = (char)toupper(c->command->name[i]);
    struct slice sub = call_arg(c, 1);
    reply_error(c, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try %.*s HELP.",
                (int)(sub.len < 128 ? sub.len : 128), (const char *)sub.data, (int)len, container);
}

struct front *call_front(struct call *c, unsigned shard)
{
    struct front *f = c->front->group->fronts[shard];
    bool alone = node_loading(c->node);
    return alone && f != c->front ? NULL : f;
}

void front_group_publish(struct front_group *group, struct settings *fresh)
{
    struct node *node = group->node;
    struct settings *old = node->settings;
    __atomic_store_n(&node->settings, fresh, __ATOMIC_RELEASE);
    for (unsigned i = 0; i < node->shards; i++)
        if (group->fronts[i] != NULL) {
            group->fronts[i]->settings = fresh;
            notices_follow(group->fronts[i]);
        }
    if (node->hooks.config_changed != NULL)
        node->hooks.config_changed(node->hooks.ctx);
    settings_unref(group->retired[group->retired_next]);
    group->retired[group->retired_next] = old;
    group->retired_next = (group->retired_next + 1) % SETTINGS_RETIRED;
}

void reply_rows_error(struct call *c, int st, uint64_t limit_bytes)
{
    uint64_t most = large_reply_bytes_max(c->node, c->front->clustered);
    if (st == ST_LIMIT && most < limit_bytes)
        reply_error(c,
                    "ERR the reply would be too large; ask for less with LIMIT, or use SCAN. For "
                    "more than %u MiB, raise the memory limit of the node's container",
                    (unsigned)(most >> 20));
    else
        reply_scan_error(c, st);
}

void reply_scan_error(struct call *c, int st)
{
    if (st == ST_LIMIT)
        reply_error(c, "ERR the reply would be too large; ask for less with LIMIT, or use SCAN");
    else
        reply_error(c, "ERR the keys could not be read: %s", status_text(st));
}
