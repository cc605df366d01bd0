/* VGET, VSET and VDEL: the commands of keyspaces with SIBLINGS (replica/siblings.h).
 *
 * VSET replies only OK. A context in its reply would name values that the client has not read. */
#include "replica/siblings.h"

#include "call/handlers.h"
#include "call/strong.h"
#include "handlers/expiry.h"
#include "machine/machine_quorum.h"

/* A cluster refuses other keyspaces before a handler runs. A standalone node gets the error here.
 */
static struct machine_siblings *siblings_of(struct call *c)
{
    struct machine_siblings *s = machine_quorum_siblings(c);
    if (s == NULL)
        reply_error(c, "%s", command_siblings_refusal(c->command, false));
    return s;
}

void cmd_vget(struct call *c)
{
    const struct machine_siblings *s = siblings_of(c);
    struct record unused; /* use s->held instead: deleted and expired records have a context too */
    if (s == NULL || call_read(c, call_key(c, 1), &unused) == ST_COLD)
        return;
    struct buffer *scratch = call_scratch(c);
    reply_array(c, 3);
    if (siblings_record(&s->held))
        siblings_context_format(scratch, s->keyspace, call_arg(c, 1), &s->held);
    reply_bulk(c, buffer_slice(scratch));
    int count = siblings_live(s->held.value, c->now_ms, scratch);
    CHECK(count >= 0); /* the record has passed version_check() */
    const struct sibling *live = (const struct sibling *)(void *)scratch->data;
    reply_array(c, (uint64_t)count);
    for (int i = 0; i < count; i++)
        reply_bulk(c, live[i].value);
    reply_array(c, (uint64_t)count);
    for (int i = 0; i < count; i++)
        reply_int(c, live[i].expire_ms != 0 ? (int64_t)live[i].expire_ms : -1);
    if (count > 1)
        metrics_add(&c->node->metrics[c->shard->id].siblings_read, 1);
}

static void reply_refusal(struct call *c, int st)
{
    if (st == ST_NOTFOUND) {
        reply_error(c, "BEHIND the context names a write that no reachable replica has, so nothing "
                       "was written: read the key again with VGET");
        return;
    }
    CHECK(st == ST_LIMIT);
    metrics_add(&c->node->metrics[c->shard->id].siblings_refused, 1);
    reply_error(
        c,
        "SIBLINGS the key would have more than %u values or %u bytes (expired ones count for "
        "a while), so nothing was written: read it with VGET, merge the values, and send "
        "VSET with that context",
        SIBLINGS_VALUES_MAX, SIBLINGS_BYTES_MAX);
}

static bool parse_context(struct call *c, uint32_t keyspace, struct siblings_context *ret_context)
{
    int st = siblings_context_parse(call_arg(c, 2), keyspace, call_arg(c, 1), ret_context);
    if (st < 0)
        reply_error(c, "ERR %s: send the context that VGET returned for this key, or \"\" for none",
                    st == ST_CORRUPT ? "the context is of another key or keyspace, or was changed"
                    : st == ST_LIMIT ? "the context is too long"
                                     : "the context is malformed");
    return st == 0;
}

static bool is_live(const struct call *c, const struct version_edit *e)
{
    return e->present && record_live(&e->record, c->now_ms);
}

/* Replaces the values that the context covers with `value`, or deletes them if it is NULL.
 * Subscribers get `del` only if no value is left. */
static void replace(struct call *c, const struct sibling *value)
{
    const struct machine_siblings *s = siblings_of(c);
    struct siblings_context context;
    if (s == NULL || !parse_context(c, s->keyspace, &context))
        return;
    const struct key *key = call_key(c, 1);
    bool was_live = is_live(c, s->edit);
    size_t bytes = s->edit->record.value.len;
    int st = siblings_edit(s->edit, &context, value);
    if (st < 0) {
        reply_refusal(c, st);
        return;
    }
    bool live = is_live(c, s->edit);
    if (live != was_live)
        call_event(c, live ? EVENT_NEW : EVENT_DEL, key);
    if (live && (value != NULL || s->edit->record.value.len != bytes))
        call_event(c, EVENT_SET, key);
    if (value != NULL && value->expire_ms != 0 && c->argc > 4)
        call_event(c, EVENT_EXPIRE, key);
    reply_ok(c);
}

void cmd_vset(struct call *c)
{
    struct sibling value = {.value = call_arg(c, 3)};
    if (value.value.len > SIBLINGS_BYTES_MAX && machine_quorum_siblings(c) != NULL)
        reply_error(c, "ERR a value in a keyspace with siblings has at most %u bytes",
                    SIBLINGS_BYTES_MAX);
    else if (expiry_parse_options(c, 4, &value.expire_ms))
        replace(c, value.expire_ms == 0 || value.expire_ms > c->now_ms ? &value : NULL);
}

void cmd_vdel(struct call *c)
{
    replace(c, NULL);
}
