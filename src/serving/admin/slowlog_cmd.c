/* SLOWLOG, over the slow logs of all shards; they are held meanwhile. */
#include "base/number.h"
#include "call/handlers.h"
#include "command/admin.h"
#include "command/front_state.h"
#include "command/stats/slowlog.h"

#define GET_COUNT_DEFAULT 10

static struct slowlog *log_of(struct call *c, unsigned shard)
{
    struct front *f = call_front(c, shard);
    return f == NULL ? NULL : f->slowlog;
}

static uint64_t entry_count(struct call *c)
{
    uint64_t count = 0, max = (uint64_t)call_settings(c)->slowlog_max_len;
    for (unsigned i = 0; i < c->node->shards; i++)
        count += log_of(c, i) == NULL ? 0 : log_of(c, i)->count;
    return c->node->shards > 1 && count > max ? max : count;
}

static void reply_entry(struct call *c, const struct slowlog_entry *entry)
{
    reply_array(c, 6);
    reply_int(c, (int64_t)entry->id);
    reply_int(c, (int64_t)(entry->at_ms / 1000));
    reply_int(c, (int64_t)entry->took_us);
    reply_array(c, entry->argc);
    for (unsigned i = 0; i < entry->argc; i++)
        reply_bulk(c, entry->argv[i]);
    reply_text(c, entry->peer);
    reply_text(c, entry->name);
}

void cmd_slowlog_get(struct call *c)
{
    int64_t wanted = GET_COUNT_DEFAULT;
    if (c->argc > 3) {
        reply_subcommand_error(c);
        return;
    }
    if (c->argc == 3 && (number_parse_i64(call_arg(c, 2), &wanted) < 0 || wanted < -1)) {
        reply_error(c, "ERR count should be greater than or equal to -1");
        return;
    }
    uint64_t count = entry_count(c);
    if (wanted >= 0 && (uint64_t)wanted < count)
        count = (uint64_t)wanted;
    const struct list_node *at[NODE_SHARDS_MAX] = {0};
    for (unsigned i = 0; i < c->node->shards; i++)
        if (log_of(c, i) != NULL)
            at[i] = list_first(&log_of(c, i)->entries);
    reply_array(c, count);
    for (; count > 0; count--) { /* the newest of the heads */
        unsigned best = NODE_SHARDS_MAX;
        const struct slowlog_entry *newest = NULL;
        for (unsigned i = 0; i < c->node->shards; i++) {
            if (at[i] == NULL || at[i] == &log_of(c, i)->entries.root)
                continue;
            const struct slowlog_entry *entry = list_entry(at[i], struct slowlog_entry, link);
            if (newest == NULL || entry->id > newest->id) {
                newest = entry;
                best = i;
            }
        }
        CHECK(newest != NULL);
        reply_entry(c, newest);
        at[best] = at[best]->next;
    }
}

void cmd_slowlog_len(struct call *c)
{
    reply_int(c, (int64_t)entry_count(c));
}

void cmd_slowlog_reset(struct call *c)
{
    for (unsigned i = 0; i < c->node->shards; i++)
        if (log_of(c, i) != NULL)
            slowlog_clear(log_of(c, i));
    reply_ok(c);
}

void cmd_slowlog_help(struct call *c)
{
    reply_help(c);
}
