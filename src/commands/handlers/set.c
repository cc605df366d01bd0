/* The commands of sets, except those that combine several: combine.c. */
#include "call/handlers.h"
#include "handlers/elements.h"
#include "types/sample.h"
#include "types/type_set.h"

static bool open_set(struct call *c, int i, struct open_key *ret_set)
{
    return call_open(c, call_key(c, i), TYPE_SET, ret_set);
}

/* --- writes --- */

void cmd_sadd(struct call *c)
{
    OPEN_KEY_AUTO struct open_key set = {0};
    int64_t added = 0;
    if (!open_set(c, 1, &set))
        return;
    for (int i = 2; i < c->argc; i++)
        added += type_set_add(&set.collection, call_arg(c, i));
    call_save(c, &set, EVENT_SADD);
    reply_int(c, added);
}

void cmd_srem(struct call *c)
{
    elements_remove(c, TYPE_SET, type_set_remove, EVENT_SREM);
}

void cmd_smove(struct call *c)
{
    OPEN_KEY_AUTO struct open_key source = {0}, target = {0};
    struct slice member = call_arg(c, 3);
    if (!open_set(c, 1, &source))
        return;
    if (!source.found || slice_equal(call_arg(c, 1), call_arg(c, 2))) {
        reply_int(c, type_set_has(&source.collection, member));
        return;
    }
    if (!open_set(c, 2, &target))
        return;
    bool moved = type_set_remove(&source.collection, member);
    if (moved)
        type_set_add(&target.collection, member);
    call_save(c, &source, EVENT_SREM);
    call_save(c, &target, EVENT_SADD);
    reply_int(c, moved);
}

void cmd_spop(struct call *c)
{
    OPEN_KEY_AUTO struct open_key set = {0};
    SAMPLE_AUTO struct sample sample = {0};
    struct element element;
    bool counted = c->argc == 3;
    uint64_t count = 1;
    if (c->argc > 3) {
        reply_syntax_error(c);
        return;
    }
    if ((counted && !call_arg_count(c, 2, NULL, &count)) || !open_set(c, 1, &set))
        return;
    if (counted && count >= collection_count(&set.collection)) {
        reply_members_as_set(c, &set.collection);
        collection_remove(&set.collection, 0, count);
    } else {
        if (counted)
            reply_set(c, count);
        else if (!set.found)
            reply_null(c);
        sample_begin(&sample, &set.collection, count, true);
        while (sample_next(&sample, &element))
            reply_bulk(c, element.member);
        sample_remove(&sample);
    }
    call_save(c, &set, EVENT_SPOP);
}

/* --- reads --- */

void cmd_sismember(struct call *c)
{
    OPEN_KEY_AUTO struct open_key set = {0};
    if (open_set(c, 1, &set))
        reply_int(c, type_set_has(&set.collection, call_arg(c, 2)));
}

void cmd_smismember(struct call *c)
{
    OPEN_KEY_AUTO struct open_key set = {0};
    if (!open_set(c, 1, &set))
        return;
    reply_array(c, (uint64_t)c->argc - 2);
    for (int i = 2; i < c->argc; i++)
        reply_int(c, type_set_has(&set.collection, call_arg(c, i)));
}

void cmd_smembers(struct call *c)
{
    OPEN_KEY_AUTO struct open_key set = {0};
    if (open_set(c, 1, &set))
        reply_members_as_set(c, &set.collection);
}

void cmd_scard(struct call *c)
{
    elements_count(c, TYPE_SET);
}

void cmd_srandmember(struct call *c)
{
    elements_sample(c, TYPE_SET, NULL);
}

void cmd_sscan(struct call *c)
{
    elements_scan(c, TYPE_SET);
}
