#include "sim/check/etcd_model.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"

#define OPS_MAX 4

/* The keys contain zero bytes and are prefixes of each other, to test the store's ordering. */
static const struct slice keys[ETCD_MODEL_KEYS] = {
#define KEY(text)                                 \
    {                                             \
        (const uint8_t *)(text), sizeof(text) - 1 \
    }
    KEY("\0"), KEY("a"),   KEY("a\0"), KEY("a\0\0"), KEY("a\0\xff"), KEY("a\1"),
    KEY("a/"), KEY("a/b"), KEY("a/c"), KEY("b"),     KEY("\xff"),    KEY("\xff\xff"),
#undef KEY
};

struct slice etcd_model_key(unsigned index)
{
    return keys[index];
}

int etcd_model_index(struct slice key)
{
    for (int i = 0; i < ETCD_MODEL_KEYS; i++)
        if (slice_equal(key, keys[i]))
            return i;
    return -1;
}

bool etcd_model_selects(struct slice first, struct slice end, struct slice key)
{
    if (end.len == 0)
        return slice_equal(key, first);
    return slice_compare(key, first) >= 0 &&
           (slice_equal(end, keys[0]) || slice_compare(key, end) < 0);
}

static bool selects(ProtobufCBinaryData first, ProtobufCBinaryData end, int index)
{
    return etcd_model_selects(proto_slice(first), proto_slice(end), keys[index]);
}

int64_t etcd_model_revision(const struct etcd_model *m)
{
    return 1 + (int64_t)(m->states.len / sizeof(struct etcd_model_state));
}

const struct etcd_model_state *etcd_model_at(const struct etcd_model *m, int64_t revision)
{
    static const struct etcd_model_state empty;
    CHECK(revision >= 1 && revision <= etcd_model_revision(m));
    return revision == 1 ? &empty : (const struct etcd_model_state *)m->states.data + revision - 2;
}

void etcd_model_add(struct etcd_model *m, const struct etcd_model_state *next)
{
    buffer_append(&m->states, next, sizeof(*next));
}

void etcd_model_outcome_free(struct etcd_model_outcome *outcome)
{
    buffer_free(&outcome->reply);
    buffer_free(&outcome->events);
}

/* --- text --- */

static void show(struct buffer *text, int index, const struct etcd_model_pair *p, bool with_value)
{
    buffer_printf(text, "[k%d=%s c%" PRId64 " m%" PRId64 " v%" PRId64 " l%" PRId64 "]", index,
                  with_value ? p->value : "", p->created, p->modified, p->version, p->lease);
}

static void show_pair(struct buffer *text, const Etcd__Pair *pair)
{
    if (pair == NULL)
        return;
    struct etcd_model_pair p = {pair->created, pair->modified, pair->version, pair->lease, ""};
    snprintf(p.value, sizeof(p.value), "%.*s", (int)pair->value.len, proto_slice(pair->value).data);
    show(text, etcd_model_index(proto_slice(pair->key)), &p, true);
}

void etcd_model_show_event(struct buffer *text, const Etcd__Event *event)
{
    buffer_append_str(text, event->kind == ETCD__EVENT__KIND__PUT ? " put" : " delete");
    show_pair(text, event->pair);
    show_pair(text, event->previous);
}

static void show_range(struct buffer *text, const Etcd__RangeReply *r)
{
    for (size_t i = 0; i < r->n_pairs; i++)
        show_pair(text, r->pairs[i]);
    buffer_printf(text, "more=%d count=%" PRId64, r->more, r->count);
}

static void show_delete(struct buffer *text, const Etcd__DeleteReply *r)
{
    for (size_t i = 0; i < r->n_previous; i++)
        show_pair(text, r->previous[i]);
    buffer_printf(text, "deleted=%" PRId64, r->deleted);
}

static void show_txn(struct buffer *text, const Etcd__TxnReply *r)
{
    buffer_printf(text, "held=%d", r->held);
    for (size_t i = 0; i < r->n_replies; i++) {
        const Etcd__OpReply *op = r->replies[i];
        const Etcd__Header *header = NULL;
        buffer_printf(text, " (%d ", op->kind_case);
        if (op->kind_case == ETCD__OP_REPLY__KIND_RANGE) {
            show_range(text, op->range);
            header = op->range->header;
        } else if (op->kind_case == ETCD__OP_REPLY__KIND_PUT) {
            show_pair(text, op->put->previous);
            header = op->put->header;
        } else if (op->kind_case == ETCD__OP_REPLY__KIND_DEL) {
            show_delete(text, op->del);
            header = op->del->header;
        } else {
            etcd_model_show_reply(text, ETCD_CALL_TXN, proto_slice(op->txn));
        }
        buffer_printf(text, " @%" PRId64 ")", header != NULL ? header->revision : 0);
    }
}

void etcd_model_show_reply(struct buffer *text, enum etcd_call call, struct slice reply)
{
    static const ProtobufCMessageDescriptor *const types[] = {
        [ETCD_CALL_RANGE] = &etcd__range_reply__descriptor,
        [ETCD_CALL_PUT] = &etcd__put_reply__descriptor,
        [ETCD_CALL_DELETE] = &etcd__delete_reply__descriptor,
        [ETCD_CALL_TXN] = &etcd__txn_reply__descriptor,
    };
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const void *message = proto_unpack(&arena, types[call], reply);
    if (message == NULL)
        buffer_append_str(text, "malformed");
    else if (call == ETCD_CALL_RANGE)
        show_range(text, message);
    else if (call == ETCD_CALL_PUT)
        show_pair(text, ((const Etcd__PutReply *)message)->previous);
    else if (call == ETCD_CALL_DELETE)
        show_delete(text, message);
    else
        show_txn(text, message);
}

/* --- what calls do --- */

struct run {
    const struct etcd_model *model;
    struct etcd_model_terms terms;
    const struct etcd_model_state *before;
    struct etcd_model_outcome *out;
    struct proto_arena arena;
    enum etcd_error of_range;
};

static int compare_field(Etcd__Range__By by, const struct etcd_model_pair *pairs, int i, int k)
{
    const struct etcd_model_pair *a = &pairs[i], *b = &pairs[k];
    const int64_t differences[] = {i - k, a->version - b->version, a->created - b->created,
                                   a->modified - b->modified, strcmp(a->value, b->value)};
    return (differences[by] > 0) - (differences[by] < 0);
}

static bool is_outside(int64_t number, int64_t min, int64_t max)
{
    return (min != 0 && number < min) || (max != 0 && number > max);
}

static void run_range(struct run *run, const Etcd__Range *r)
{
    int found[ETCD_MODEL_KEYS], count = 0, n = 0;
    if (r->revision > run->terms.revision ||
        (r->revision > 0 && r->revision < run->terms.compacted)) {
        if (run->of_range == ETCD_OK)
            run->of_range =
                r->revision > run->terms.revision ? ETCD_ERROR_FUTURE : ETCD_ERROR_COMPACTED;
        return;
    }
    const struct etcd_model_pair *pairs =
        r->revision > 0 ? etcd_model_at(run->model, r->revision)->pairs : run->out->next.pairs;
    bool cut_first = r->limit > 0 && r->order == ETCD__RANGE__ORDER__UNORDERED &&
                     !r->modified_min && !r->modified_max && !r->created_min && !r->created_max;
    int sign = r->order == ETCD__RANGE__ORDER__DESCENDING ? -1 : 1;
    for (int i = 0; i < ETCD_MODEL_KEYS; i++) {
        if (pairs[i].version == 0 || !selects(r->key, r->end, i))
            continue;
        count++;
        if (r->count_only || (cut_first && n > r->limit) ||
            is_outside(pairs[i].modified, r->modified_min, r->modified_max) ||
            is_outside(pairs[i].created, r->created_min, r->created_max))
            continue;
        int at = n++;
        for (; at > 0 && sign * compare_field(r->by, pairs, found[at - 1], i) > 0; at--)
            found[at] = found[at - 1];
        found[at] = i;
    }
    bool more = r->limit > 0 && n > r->limit;
    for (int i = 0; i < (more ? r->limit : n); i++)
        show(&run->out->reply, found[i], &pairs[found[i]], !r->keys_only);
    buffer_printf(&run->out->reply, "more=%d count=%d", more, count);
}

static void change(struct run *run, int index, struct etcd_model_pair pair)
{
    bool ends = run->out->next.pairs[index].version > 0 && run->before->pairs[index].version > 0 &&
                run->out->next.pairs[index].created == run->before->pairs[index].created;
    pair.modified = run->terms.revision + 1;
    buffer_append_str(&run->out->events, pair.version > 0 ? " put" : " delete");
    show(&run->out->events, index, &pair, true);
    if (ends)
        show(&run->out->events, index, &run->before->pairs[index], true);
    run->out->next.pairs[index] = pair.version > 0 ? pair : (struct etcd_model_pair){0};
}

static enum etcd_error run_put(struct run *run, const Etcd__Put *put, bool in_txn)
{
    int index = etcd_model_index(proto_slice(put->key));
    struct etcd_model_pair pair = run->out->next.pairs[index];
    bool no_key = (put->keep_value || put->keep_lease) && pair.version == 0;
    bool no_lease = put->lease != 0 && (run->terms.dead_leases >> put->lease & 1);
    if (no_key || no_lease)
        return no_key && (in_txn || !no_lease) ? ETCD_ERROR_KEY_NOT_FOUND
                                               : ETCD_ERROR_LEASE_NOT_FOUND;
    if (put->want_previous && pair.version > 0)
        show(&run->out->reply, index, &pair, true);
    if (pair.version++ == 0)
        pair.created = run->terms.revision + 1;
    if (!put->keep_lease)
        pair.lease = put->lease;
    if (!put->keep_value)
        snprintf(pair.value, sizeof(pair.value), "%.*s", (int)put->value.len,
                 proto_slice(put->value).data);
    change(run, index, pair);
    return ETCD_OK;
}

static void run_delete(struct run *run, const Etcd__Delete *del)
{
    int deleted = 0;
    for (int i = 0; i < ETCD_MODEL_KEYS; i++) {
        if (run->out->next.pairs[i].version == 0 || !selects(del->key, del->end, i))
            continue;
        if (del->want_previous)
            show(&run->out->reply, i, &run->out->next.pairs[i], true);
        change(run, i, (struct etcd_model_pair){0});
        deleted++;
    }
    buffer_printf(&run->out->reply, "deleted=%d", deleted);
}

static bool holds_for(const Etcd__Condition *c, const struct etcd_model_pair *p)
{
    const int64_t fields[] = {p->version, p->created, p->modified, 0, p->lease};
    int64_t order = c->field == ETCD__CONDITION__FIELD__VALUE
                        ? slice_compare(slice_str(p->value), proto_slice(c->value))
                        : fields[c->field] - c->version;
    const bool results[] = {order == 0, order > 0, order < 0, order != 0};
    return results[c->relation];
}

static bool holds(const struct etcd_model_state *state, const Etcd__Condition *c)
{
    bool any = false, all = true;
    for (int i = 0; i < ETCD_MODEL_KEYS; i++) {
        if (state->pairs[i].version > 0 && selects(c->key, c->end, i)) {
            any = true;
            all &= holds_for(c, &state->pairs[i]);
        }
    }
    return any ? all
               : c->field != ETCD__CONDITION__FIELD__VALUE &&
                     holds_for(c, &(struct etcd_model_pair){0});
}

static enum etcd_error run_txn(struct run *run, struct slice bytes)
{
    const Etcd__Txn *txn = proto_unpack(&run->arena, &etcd__txn__descriptor, bytes);
    enum etcd_error error = ETCD_OK;
    bool held = true;
    for (size_t i = 0; i < txn->n_conditions; i++)
        held &= holds(run->before, txn->conditions[i]);
    buffer_printf(&run->out->reply, "held=%d", held);
    for (size_t i = 0; i < (held ? txn->n_then : txn->n_otherwise) && error == ETCD_OK; i++) {
        const Etcd__Op *op = held ? txn->then[i] : txn->otherwise[i];
        buffer_printf(&run->out->reply, " (%d ", op->kind_case);
        if (op->kind_case == ETCD__OP__KIND_RANGE)
            run_range(run, op->range);
        else if (op->kind_case == ETCD__OP__KIND_PUT)
            error = run_put(run, op->put, true);
        else if (op->kind_case == ETCD__OP__KIND_DEL)
            run_delete(run, op->del);
        else
            error = run_txn(run, proto_slice(op->txn));
        int64_t revision = run->terms.revision + (run->out->events.len > 0);
        buffer_printf(&run->out->reply, " @%" PRId64 ")",
                      op->kind_case == ETCD__OP__KIND_TXN ? 0 : revision);
    }
    return error;
}

void etcd_model_run(const struct etcd_model *m, struct etcd_model_terms terms, enum etcd_call call,
                    struct slice request, struct etcd_model_outcome *ret_outcome)
{
    struct run run = {m, terms, etcd_model_at(m, terms.revision), ret_outcome, {0}, ETCD_OK};
    enum etcd_error error = ETCD_OK;
    ret_outcome->next = *run.before;
    if (call == ETCD_CALL_RANGE)
        run_range(&run, proto_unpack(&run.arena, &etcd__range__descriptor, request));
    else if (call == ETCD_CALL_PUT)
        error = run_put(&run, proto_unpack(&run.arena, &etcd__put__descriptor, request), false);
    else if (call == ETCD_CALL_DELETE)
        run_delete(&run, proto_unpack(&run.arena, &etcd__delete__descriptor, request));
    else
        error = run_txn(&run, request);
    ret_outcome->error = error != ETCD_OK ? error : run.of_range;
    if (ret_outcome->error != ETCD_OK)
        buffer_clear(&ret_outcome->events);
    proto_arena_free(&run.arena);
}

void etcd_model_revoke(const struct etcd_model *m, int64_t revision, int64_t lease,
                       struct etcd_model_outcome *ret_outcome)
{
    struct run run = {m, {.revision = revision}, etcd_model_at(m, revision), ret_outcome, {0}, 0};
    ret_outcome->next = *run.before;
    for (int i = 0; i < ETCD_MODEL_KEYS; i++)
        if (run.before->pairs[i].version > 0 && run.before->pairs[i].lease == lease)
            change(&run, i, (struct etcd_model_pair){0});
}

/* --- random requests --- */

static int64_t draw(struct etcd_model_dice *d, uint64_t below)
{
    return (int64_t)prng_below(d->random, below);
}

static int64_t draw_revision(struct etcd_model_dice *d)
{
    int64_t revision = d->revision + 1 - draw(d, draw(d, 4) == 0 ? 300 : 12);
    return revision > 0 ? revision : 1;
}

void etcd_model_draw_keys(struct prng *random, ProtobufCBinaryData *ret_key,
                          ProtobufCBinaryData *ret_end)
{
    uint64_t kind = prng_below(random, 4);
    *ret_key = proto_binary(keys[prng_below(random, kind == 3 ? 3 : ETCD_MODEL_KEYS)]);
    *ret_end = kind < 2 ? (ProtobufCBinaryData){0}
                        : proto_binary(keys[prng_below(random, ETCD_MODEL_KEYS)]);
}

static void draw_range(struct etcd_model_dice *d, struct buffer *out)
{
    Etcd__Range r = ETCD__RANGE__INIT;
    int64_t *const bounds[] = {&r.modified_min, &r.modified_max, &r.created_min, &r.created_max};
    etcd_model_draw_keys(d->random, &r.key, &r.end);
    r.revision = draw(d, 2) == 0 ? draw_revision(d) : 0;
    r.limit = draw(d, 2) == 0 ? draw(d, 5) : 0;
    r.order = draw(d, 4) == 0 ? draw(d, 3) : 0;
    r.by = draw(d, 4) == 0 ? draw(d, 5) : 0;
    r.keys_only = draw(d, 5) == 0;
    r.count_only = draw(d, 10) == 0;
    for (size_t i = 0; i < ARRAY_SIZE(bounds); i++)
        *bounds[i] = draw(d, 12) == 0 ? draw_revision(d) : 0;
    proto_pack(out, &r.base);
}

static void draw_put(struct etcd_model_dice *d, unsigned index, struct buffer *out)
{
    char value[ETCD_MODEL_VALUE_BYTES];
    Etcd__Put put = ETCD__PUT__INIT;
    snprintf(value, sizeof(value), "%" PRIu64, ++d->values);
    put.key = proto_binary(keys[index]);
    put.want_previous = draw(d, 2);
    put.keep_value = draw(d, 12) == 0;
    put.keep_lease = draw(d, 12) == 0;
    if (!put.keep_value)
        put.value = proto_binary(slice_str(value));
    if (!put.keep_lease && draw(d, 3) == 0)
        put.lease = d->lease_min + draw(d, (uint64_t)(d->lease_max - d->lease_min + 1));
    proto_pack(out, &put.base);
}

/* Returns the keys with which a put of the same Txn would conflict. */
static unsigned draw_delete(struct etcd_model_dice *d, struct buffer *out)
{
    Etcd__Delete del = ETCD__DELETE__INIT;
    unsigned taken = 0;
    etcd_model_draw_keys(d->random, &del.key, &del.end);
    del.want_previous = draw(d, 2);
    proto_pack(out, &del.base);
    for (int i = 0; i < ETCD_MODEL_KEYS && !slice_equal(proto_slice(del.end), keys[0]); i++)
        taken |= (unsigned)selects(del.key, del.end, i) << i;
    return taken;
}

static void draw_condition(struct etcd_model_dice *d, struct buffer *out)
{
    char value[ETCD_MODEL_VALUE_BYTES];
    Etcd__Condition c = ETCD__CONDITION__INIT;
    etcd_model_draw_keys(d->random, &c.key, &c.end);
    c.relation = draw(d, 4);
    c.field = draw(d, 5);
    c.operand_case = ETCD__CONDITION__OPERAND_VERSION + c.field;
    snprintf(value, sizeof(value), "%" PRIu64, d->values - (uint64_t)draw(d, 10));
    if (c.field == ETCD__CONDITION__FIELD__VALUE)
        c.value = proto_binary(slice_str(value));
    else if (c.field == ETCD__CONDITION__FIELD__CREATED ||
             c.field == ETCD__CONDITION__FIELD__MODIFIED)
        c.version = draw(d, 3) == 0 ? 0 : draw_revision(d);
    else
        c.version = draw(d, 3);
    size_t begun = proto_begin(out, 1);
    proto_pack(out, &c.base);
    proto_end(out, begun);
}

static void draw_txn(struct etcd_model_dice *d, unsigned *taken, int depth, struct buffer *out);

/* *taken: the keys that the Txn writes so far. An operation that would conflict is left out. */
static void draw_op(struct etcd_model_dice *d, unsigned branch, unsigned *taken, int depth,
                    struct buffer *out)
{
    static const unsigned kinds[] = {1, 1, 2, 2, 2, 2, 3, 4};
    unsigned kind = kinds[draw(d, depth < 2 ? 8 : 7)], writes = 0;
    size_t before = out->len, outer = proto_begin(out, branch), inner = proto_begin(out, kind);
    if (kind == ETCD__OP__KIND_RANGE) {
        draw_range(d, out);
    } else if (kind == ETCD__OP__KIND_PUT) {
        unsigned index = (unsigned)draw(d, ETCD_MODEL_KEYS);
        writes = 1u << index;
        draw_put(d, index, out);
    } else if (kind == ETCD__OP__KIND_DEL) {
        writes = draw_delete(d, out);
    } else {
        draw_txn(d, taken, depth + 1, out);
    }
    proto_end(out, inner);
    proto_end(out, outer);
    if (writes & *taken)
        out->len = before;
    *taken |= writes;
}

static void draw_txn(struct etcd_model_dice *d, unsigned *taken, int depth, struct buffer *out)
{
    unsigned otherwise = *taken;
    for (int64_t i = draw(d, 3); i > 0; i--)
        draw_condition(d, out);
    for (int64_t i = draw(d, OPS_MAX + 1); i > 0; i--)
        draw_op(d, 2, taken, depth, out);
    for (int64_t i = draw(d, OPS_MAX + 1); i > 0; i--)
        draw_op(d, 3, &otherwise, depth, out);
    *taken |= otherwise;
}

enum etcd_call etcd_model_draw(struct etcd_model_dice *dice, struct buffer *request)
{
    int64_t kind = draw(dice, 16);
    if (kind < 6) {
        draw_range(dice, request);
        return ETCD_CALL_RANGE;
    }
    if (kind < 11) {
        draw_put(dice, (unsigned)draw(dice, ETCD_MODEL_KEYS), request);
        return ETCD_CALL_PUT;
    }
    if (kind == 11) {
        draw_delete(dice, request);
        return ETCD_CALL_DELETE;
    }
    draw_txn(dice, &(unsigned){0}, 0, request);
    return ETCD_CALL_TXN;
}
