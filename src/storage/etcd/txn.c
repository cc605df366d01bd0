#include "etcd/txn.h"

#include "base/map.h"
#include "etcd/leases.h"
#include "etcd/range.h"
#include "etcd/versions.h"

#define COMPARE_BYTES 64 /* fixed cost of one key comparison, for nodes_spend() */

/* --- Put --- */

static enum etcd_error check_put(const Etcd__Put *put)
{
    if (put->key.len == 0)
        return ETCD_ERROR_NO_KEY;
    if (put->keep_value && put->value.len > 0)
        return ETCD_ERROR_VALUE_PROVIDED;
    if (put->keep_lease && put->lease != 0)
        return ETCD_ERROR_LEASE_PROVIDED;
    return put->key.len > ETCD_KEY_BYTES_MAX ? ETCD_ERROR_KEY_TOO_LONG : ETCD_OK;
}

/* If both the key and the lease are missing, etcd reports the missing key inside a Txn, and the
 * missing lease otherwise. */
static enum etcd_error run_put(struct etcd *e, const Etcd__Put *put, bool in_txn,
                               struct buffer *out)
{
    struct slice key = proto_slice(put->key);
    struct etcd_version old = {0};
    struct etcd_change change = {.value = slice_str("")};
    bool keeps = put->keep_value || put->keep_lease;
    bool found = (keeps || put->want_previous) && etcd_version_get(e, key, &old);
    bool lacks_lease = put->lease != 0 && !etcd_lease_lives(e, put->lease);
    if (keeps && !found && (in_txn || !lacks_lease))
        return ETCD_ERROR_KEY_NOT_FOUND;
    if (lacks_lease)
        return ETCD_ERROR_LEASE_NOT_FOUND;
    if (found && (put->keep_value || put->want_previous) &&
        etcd_change_get(e, old.place, &change) && put->want_previous)
        etcd_pair_append(out, 2, key, &old, change.value);
    etcd_version_put(e, key, put->keep_value ? change.value : proto_slice(put->value),
                     put->keep_lease ? old.lease : put->lease);
    return ETCD_OK;
}

enum etcd_error etcd_put(struct etcd *e, const Etcd__Put *put, struct buffer *out)
{
    enum etcd_error error = check_put(put);
    return error != ETCD_OK ? error : run_put(e, put, false, out);
}

/* --- DeleteRange --- */

enum etcd_error etcd_delete(struct etcd *e, const Etcd__Delete *del, struct buffer *out)
{
    const struct etcd_keys keys = {proto_slice(del->key), proto_slice(del->end)};
    BUFFER_AUTO struct buffer names = {0}; /* copies, since the tree is going to change */
    struct slice key;
    uint64_t bytes = out->len;
    if (del->key.len == 0)
        return ETCD_ERROR_NO_KEY;
    ETCD_SCAN_AUTO struct etcd_scan scan;
    etcd_scan_begin(e, keys, keys.first, etcd_revision(e), &scan);
    proto_put_number(out, 2, (int64_t)scan.live);
    for (const struct etcd_seen *seen; (seen = etcd_scan_next(&scan)) != NULL;) {
        bytes += seen->key.len + (del->want_previous ? (uint64_t)seen->version.place.bytes : 0);
        if (bytes > e->body_bytes_max)
            return ETCD_ERROR_TOO_MUCH;
        leaf_append_word(&names, seen->key);
        if (del->want_previous)
            etcd_pair_append_at(e, out, 3, seen->version.place);
    }
    for (struct slice rest = buffer_slice(&names); leaf_take_word(&rest, &key);)
        if (!e->nodes->rows->stopped)
            etcd_version_delete(e, key);
    return ETCD_OK;
}

/* --- Txn: checks. They have etcd's order, so that several faults give the same error. --- */

struct run {
    struct etcd *store;
    struct proto_arena *arena;
    struct map64 *nested;     /* Etcd__Txn by the address of its Etcd__Op; NULL: none */
    struct buffer puts, dels; /* arrays of struct etcd_keys */
    enum etcd_error of_range; /* the first Range error; etcd reports it only if no Put fails */
};

struct branch {
    Etcd__Op *const *ops;
    size_t count;
};

static struct branch branch_of(const Etcd__Txn *txn, bool held)
{
    return held ? (struct branch){txn->then, txn->n_then}
                : (struct branch){txn->otherwise, txn->n_otherwise};
}

/* Returns NULL if `op` is not a nested Txn. */
static Etcd__Txn *nested_of(const struct run *run, const Etcd__Op *op)
{
    return op->kind_case == ETCD__OP__KIND_TXN ? map64_get(run->nested, (uintptr_t)op) : NULL;
}

static enum etcd_error check_txn(struct run *run, const Etcd__Txn *txn, size_t ops_max,
                                 unsigned depth);

static enum etcd_error check_op(struct run *run, const Etcd__Op *op, size_t ops_max, unsigned depth)
{
    switch (op->kind_case) {
    case ETCD__OP__KIND_RANGE:
        return etcd_range_check(op->range);
    case ETCD__OP__KIND_PUT:
        return check_put(op->put);
    case ETCD__OP__KIND_DEL:
        return op->del->key.len == 0 ? ETCD_ERROR_NO_KEY : ETCD_OK;
    case ETCD__OP__KIND_TXN:
        break;
    default:
        return ETCD_ERROR_KEY_NOT_FOUND; /* etcd's error for an empty operation */
    }
    if (depth == ETCD_TXN_DEPTH_MAX)
        return ETCD_ERROR_TOO_DEEP;
    Etcd__Txn *txn = proto_unpack(run->arena, &etcd__txn__descriptor, proto_slice(op->txn));
    if (txn == NULL)
        return run->arena->full ? ETCD_ERROR_TOO_LARGE : ETCD_ERROR_MALFORMED;
    if (run->nested == NULL)
        run->nested = map64_create(0);
    map64_put(run->nested, (uintptr_t)op, txn);
    return check_txn(run, txn, ops_max, depth + 1);
}

/* The longest of a Txn's three lists counts against ops_max. Each nested Txn may use the
 * remainder. */
static enum etcd_error check_txn(struct run *run, const Etcd__Txn *txn, size_t ops_max,
                                 unsigned depth)
{
    enum etcd_error error = ETCD_OK;
    size_t ops = txn->n_then > txn->n_otherwise ? txn->n_then : txn->n_otherwise;
    ops = ops > txn->n_conditions ? ops : txn->n_conditions;
    if (ops > ops_max)
        return ETCD_ERROR_TOO_MANY_OPS;
    for (size_t i = 0; i < txn->n_conditions; i++)
        if (txn->conditions[i]->key.len == 0)
            return ETCD_ERROR_NO_KEY;
    for (int held = 1; held >= 0; held--) {
        struct branch b = branch_of(txn, held);
        for (size_t i = 0; i < b.count && error == ETCD_OK; i++)
            error = check_op(run, b.ops[i], ops_max - ops, depth);
    }
    return error;
}

static void push_keys(struct buffer *list, ProtobufCBinaryData first, ProtobufCBinaryData end)
{
    const struct etcd_keys keys = {proto_slice(first), proto_slice(end)};
    buffer_append(list, &keys, sizeof(keys));
}

/* Whether a put at byte offset `puts` or later overlaps an entry in bytes [from, to) of `list`. As
 * in etcd, an open-ended delete conflicts with nothing. */
static bool collides(struct run *run, size_t puts, const struct buffer *list, size_t from,
                     size_t to)
{
    const size_t step = sizeof(struct etcd_keys);
    for (; puts < run->puts.len && from < to; puts += step) {
        const struct etcd_keys *put = (const void *)(run->puts.data + puts);
        if (!nodes_spend(run->store->nodes, (to - from) / step * (COMPARE_BYTES + put->first.len)))
            return false;
        for (size_t at = from; at < to; at += step) {
            const struct etcd_keys *keys = (const void *)(list->data + at);
            if (!etcd_keys_are_open(*keys) && etcd_keys_have(*keys, put->first))
                return true;
        }
    }
    return false;
}

/* etcd's rule: a put must not overlap another put or a delete, unless they are in opposite branches
 * of one Txn. Nested Txns are checked in order, before the branch's own puts. */
static bool has_duplicates(struct run *run, struct branch b)
{
    const size_t puts = run->puts.len, dels = run->dels.len;
    for (size_t i = 0; i < b.count; i++)
        if (b.ops[i]->kind_case == ETCD__OP__KIND_DEL)
            push_keys(&run->dels, b.ops[i]->del->key, b.ops[i]->del->end);
    for (int own = 0; own <= 1; own++) {
        for (size_t i = 0; i < b.count; i++) {
            const size_t new_puts = run->puts.len, new_dels = run->dels.len;
            const Etcd__Txn *txn = own ? NULL : nested_of(run, b.ops[i]);
            if (txn != NULL && (has_duplicates(run, branch_of(txn, true)) ||
                                has_duplicates(run, branch_of(txn, false))))
                return true;
            if (own && b.ops[i]->kind_case == ETCD__OP__KIND_PUT)
                push_keys(&run->puts, b.ops[i]->put->key, (ProtobufCBinaryData){0});
            if (collides(run, new_puts, &run->puts, puts, new_puts) ||
                collides(run, new_puts, &run->dels, dels, new_dels))
                return true;
        }
    }
    return false;
}

/* --- Txn: conditions --- */

/* A comparison has one of these outcomes, and a relation is the set of outcomes that it accepts. */
enum { BELOW = 1, SAME = 2, ABOVE = 4 };

static unsigned accepted_by(unsigned relation)
{
    static const unsigned sets[] = {
        [ETCD__CONDITION__RELATION__EQUAL] = SAME,
        [ETCD__CONDITION__RELATION__GREATER] = ABOVE,
        [ETCD__CONDITION__RELATION__LESS] = BELOW,
        [ETCD__CONDITION__RELATION__UNEQUAL] = BELOW | ABOVE,
    };
    return relation < ARRAY_SIZE(sets) ? sets[relation] : BELOW | SAME | ABOVE; /* as in etcd */
}

static unsigned outcome_of(int64_t a, int64_t b)
{
    return a < b ? BELOW : a > b ? ABOVE : SAME;
}

/* The operands are numbered in the order of the fields. One for another field counts as 0 or empty.
 */
static unsigned compare(struct etcd *e, const Etcd__Condition *c, const struct etcd_version *v)
{
    const int64_t numbers[] = {
        [ETCD__CONDITION__FIELD__VERSION] = v->number,
        [ETCD__CONDITION__FIELD__CREATED] = v->created,
        [ETCD__CONDITION__FIELD__MODIFIED] = v->place.revision,
        [ETCD__CONDITION__FIELD__LEASE] = v->lease,
    };
    struct etcd_change change;
    unsigned field = c->field;
    if (field >= ARRAY_SIZE(numbers))
        return SAME;
    bool given = c->operand_case == ETCD__CONDITION__OPERAND_VERSION + field;
    if (field != ETCD__CONDITION__FIELD__VALUE)
        return outcome_of(numbers[field], given ? c->version : 0); /* the numbers share a union */
    if (!etcd_change_get(e, v->place, &change))
        return SAME;
    return outcome_of(slice_compare(change.value, given ? proto_slice(c->value) : slice_str("")),
                      0);
}

/* If no key matches, numeric fields compare as 0, and every value comparison fails. */
static bool holds(struct etcd *e, const Etcd__Condition *c)
{
    const struct etcd_keys keys = {proto_slice(c->key), proto_slice(c->end)};
    unsigned accepted = accepted_by(c->relation);
    ETCD_SCAN_AUTO struct etcd_scan scan;
    etcd_scan_begin(e, keys, keys.first, e->head.revision, &scan);
    if (scan.live == 0)
        return c->field != ETCD__CONDITION__FIELD__VALUE &&
               (accepted & compare(e, c, &(struct etcd_version){0}));
    for (const struct etcd_seen *seen; (seen = etcd_scan_next(&scan)) != NULL;)
        if (!(accepted & compare(e, c, &seen->version)))
            return false;
    return true;
}

/* Removes conditions from the Txn while they hold, before anything is written. Afterwards a Txn
 * takes its first branch exactly if it has no condition left. */
static void reduce(struct run *run, Etcd__Txn *txn)
{
    for (; txn->n_conditions > 0 && holds(run->store, txn->conditions[0]); txn->n_conditions--)
        txn->conditions++;
    struct branch b = branch_of(txn, txn->n_conditions == 0);
    for (size_t i = 0; i < b.count; i++) {
        Etcd__Txn *nested = nested_of(run, b.ops[i]);
        if (nested != NULL)
            reduce(run, nested);
    }
}

/* --- Txn: operations --- */

static enum etcd_error run_txn(struct run *run, const Etcd__Txn *txn, struct buffer *out);

/* The reply's header is written last, because it holds the revision after the operation. For a
 * nested Txn the header is empty. */
static enum etcd_error run_op(struct run *run, const Etcd__Op *op, struct buffer *out)
{
    struct etcd *e = run->store;
    enum etcd_error error = ETCD_OK;
    size_t outer = proto_begin(out, 3), inner = proto_begin(out, op->kind_case);
    if (op->kind_case == ETCD__OP__KIND_PUT)
        error = run_put(e, op->put, true, out);
    else if (op->kind_case == ETCD__OP__KIND_DEL)
        error = etcd_delete(e, op->del, out);
    else if (op->kind_case == ETCD__OP__KIND_TXN)
        error = run_txn(run, nested_of(run, op), out);
    else if (run->of_range == ETCD_OK)
        run->of_range = etcd_range(e, op->range, out);
    size_t header = proto_begin(out, 1);
    proto_put_number(out, 3, op->kind_case == ETCD__OP__KIND_TXN ? 0 : etcd_revision(e));
    proto_end(out, header);
    proto_end(out, inner);
    proto_end(out, outer);
    return error == ETCD_OK && out->len > e->body_bytes_max ? ETCD_ERROR_TOO_MUCH : error;
}

static enum etcd_error run_txn(struct run *run, const Etcd__Txn *txn, struct buffer *out)
{
    enum etcd_error error = ETCD_OK;
    bool held = txn->n_conditions == 0;
    struct branch b = branch_of(txn, held);
    proto_put_number(out, 2, held);
    for (size_t i = 0; i < b.count && error == ETCD_OK; i++)
        error = run_op(run, b.ops[i], out);
    return error;
}

enum etcd_error etcd_txn(struct etcd *e, struct proto_arena *arena, const Etcd__Txn *txn,
                         struct buffer *out)
{
    struct run run = {.store = e, .arena = arena};
    enum etcd_error error = check_txn(&run, txn, ETCD_TXN_OPS_MAX, 1);
    if (error == ETCD_OK &&
        (has_duplicates(&run, branch_of(txn, true)) || has_duplicates(&run, branch_of(txn, false))))
        error = ETCD_ERROR_DUPLICATE_KEY;
    if (error == ETCD_OK) {
        Etcd__Txn reduced = *txn;
        reduce(&run, &reduced);
        error = run_txn(&run, &reduced, out);
    }
    map64_free(run.nested);
    buffer_free(&run.puts);
    buffer_free(&run.dels);
    return error != ETCD_OK ? error : run.of_range;
}
