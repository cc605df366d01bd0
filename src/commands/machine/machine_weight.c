#include "machine/machine_weight.h"

#include "base/status.h"
#include "call/call_edit.h"
#include "group/group_weight.h"
#include "machine/machine_step.h"

/* A value that has expired is loaded like any other. */
static uint64_t stored(struct weight *base, const struct key *key)
{
    struct machine_weight *w = container_of(base, struct machine_weight, weight);
    const struct key header = key_for_header(key);
    struct record record;
    int st = engine_look(w->machine->shard->engine, &header, &record);
    uint64_t bytes = st == 0 ? record.value.len : 0;
    if (unlikely(st == ST_COLD)) {
        cold_keys_add(&w->machine->cold, &header);
        bytes = w->assumes ? base->value_bytes_max : 0;
    }
    w->unsure |= !group_knows_growth(w->group);
    uint64_t grown = group_grown_bytes(w->group, key->hash, bytes);
    uint64_t most = bytes > base->value_bytes_max ? bytes : base->value_bytes_max;
    return grown < most ? grown : most;
}

static bool is_edit(const struct command *cmd)
{
    return cmd->does == DO_setbit || cmd->does == DO_bitfield || cmd->does == DO_setrange ||
           cmd->does == DO_append;
}

static void weigh_commands(struct machine_weight *w, const struct machine_opened *o,
                           uint64_t bytes_max)
{
    struct machine *m = w->machine;
    struct reader r = o->rest;
    struct machine_condition condition;
    struct machine_item item;
    for (unsigned n = 0; n < o->conditions; n++)
        if (!machine_next_condition(&r, &condition))
            return;
    for (uint32_t n = 0; n < o->commands && weight_bytes(&w->weight) <= bytes_max; n++) {
        if (!machine_next_item(m, w->group, o, &r, &item))
            return;
        weight_add(&w->weight, item.command, item.argv, item.argc,
                   (const struct call_key *)(const void *)m->keys.data,
                   m->keys.len / sizeof(struct call_key));
        if (unlikely(w->weight.loaded_bytes >= CALL_EDIT_BYTES_MIN) && o->commands == 1 &&
            is_edit(item.command)) {
            const struct key *key = &((const struct call_key *)(const void *)m->keys.data)->key;
            w->edits = key->hash;
            w->active_bytes = engine_active_bytes(m->shard->engine, key);
        }
    }
}

static void weigh_lock(struct machine_weight *w, const struct machine_opened *o, uint64_t bytes_max)
{
    struct step s;
    struct lock_key k;
    if (!step_open(o, &s) || !step_sound(w->machine, w->group, o, &s))
        return;
    step_skip_conditions(o, &s.rest);
    for (uint32_t n = 0; n < o->commands && weight_bytes(&w->weight) <= bytes_max; n++) {
        CHECK(step_next_key(&s.rest, o, &k)); /* step_sound() has seen it */
        if ((k.flags & (MACHINE_KEY_WANTED | MACHINE_KEY_BARE)) != MACHINE_KEY_WANTED)
            continue;
        const struct key key = step_row_key(w->machine, w->group, &k);
        w->weight.loaded_bytes += stored(&w->weight, &key);
        w->weight.reply_bytes = w->weight.loaded_bytes;
    }
}

void machine_weigh(struct machine *m, struct group *g, struct slice command, uint64_t bytes_max,
                   bool assumes, struct machine_weight *ret_weight)
{
    struct machine_opened *o = &m->opened;
    *ret_weight = (struct machine_weight){
        .weight.stored = stored, .machine = m, .group = g, .assumes = assumes};
    if (unlikely(m->cold.count > 0))
        cold_keys_clear(&m->cold);
    m->prepared = NULL;
    if (bytes_max == UINT64_MAX || !machine_bytes_reopen(command, o))
        return;
    ret_weight->weight.value_bytes_max = o->value_bytes_max;
    if (o->op == MACHINE_RUN || o->op == MACHINE_EXEC)
        weigh_commands(ret_weight, o, bytes_max);
    else if (machine_op_locks(o->op))
        weigh_lock(ret_weight, o, bytes_max);
}

int machine_propose(const struct machine_weight *w, struct group_proposal *p, struct slice command)
{
    const struct weight_key *keys = (const struct weight_key *)(const void *)w->weight.keys.data;
    int st = group_propose_weighed(w->group, p, command, weight_bytes(&w->weight), w->edits);
    for (size_t i = 0; st == 0 && i < w->weight.keys.len / sizeof(*keys); i++)
        if (keys[i].floor >= MACHINE_WEIGHED_FROM_BYTES || keys[i].added > 0)
            group_note_growth(w->group, keys[i].hash, keys[i].floor, keys[i].added);
    return st;
}

enum machine_outcome machine_recall_command(struct machine *m, struct group *g,
                                            struct slice command, struct buffer *result)
{
    struct machine_opened o;
    cold_keys_clear(&m->cold);
    if (!machine_bytes_open(command, &o) || o.request.number == 0 || machine_op_locks(o.op))
        return MACHINE_DONE;
    o.request.hash = machine_request_hash(&o);
    return machine_request_recall(m, g, &o.request, result);
}
