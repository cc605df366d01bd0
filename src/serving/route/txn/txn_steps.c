#include "route/txn/txn_private.h"

#include <limits.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/weight.h"
#include "command/front_state.h"
#include "route/reshard/recall.h"

#define ANSWER_HEADS_BYTES   (1u << 20)
#define TENTATIVE_READ_BYTES (4u << 20)

static bool row_lacks_lock(const struct txn_row *row)
{
    return !row->node && (!row->locked || (row->command && !row->known));
}

static bool row_lacks_node(const struct txn_row *row)
{
    return row->node && !row->known;
}

static void skip_known(const struct txn *t, struct txn_part *part)
{
    while (txn_part_lacks_nodes(part) &&
           !row_lacks_node(txn_overlay_row(&t->overlay, part->unread)))
        part->unread++;
}

/* The home is the lowest partition of the commands' declared keys. Watched keys and keys that
 * scripts discover do not count, so a resent numbered request gets the same home. */
void txn_parts_make(struct txn *t)
{
    buffer_clear(&t->parts);
    t->home = UINT_MAX;
    for (unsigned i = 0; i < txn_overlay_count(&t->overlay); i++) {
        const struct txn_row *row = txn_overlay_row(&t->overlay, i);
        struct txn_part part = {.partition = row->key.partition, .first = i, .unread = i};
        if (txn_part_count(t) == 0 ||
            txn_part_of(t, txn_part_count(t) - 1)->partition != part.partition)
            buffer_append(&t->parts, &part, sizeof(part));
        struct txn_part *last = txn_part_of(t, txn_part_count(t) - 1);
        last->count++;
        last->lacks_locks |= row_lacks_lock(row);
        last->unread += last->unread == i && !row_lacks_node(row);
        if (row->command && !row->added && t->home == UINT_MAX)
            t->home = txn_part_count(t) - 1;
    }
    if (t->home == UINT_MAX)
        t->home = 0;
    if (!t->broken)
        return;
    struct txn_part home = {.partition = txn_part_of(t, t->home)->partition};
    buffer_clear(&t->parts);
    buffer_append(&t->parts, &home, sizeof(home));
    t->home = 0;
}

bool txn_parts_extend(struct txn *t)
{
    MEM_AUTO bool *sent = mem_zalloc(t->front->node->places * sizeof(*sent));
    bool again = false;
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        CHECK(txn_part_of(t, i)->sent);
        sent[txn_part_of(t, i)->partition] = true;
    }
    txn_parts_make(t);
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct txn_part *part = txn_part_of(t, i);
        part->sent = sent[part->partition];
        again |= part->sent && part->lacks_locks;
        if (part->partition == t->id.home)
            t->home = i;
    }
    return again;
}

uint64_t txn_part_bytes_max(const struct front *f)
{
    uint64_t bytes = large_command_bytes_max(f->node);
    return bytes < MACHINE_TXN_BYTES_MAX ? bytes : MACHINE_TXN_BYTES_MAX;
}

const char *txn_part_limit_name(const struct front *f)
{
    return large_command_bytes_max(f->node) <= MACHINE_TXN_BYTES_MAX ? "cluster-command-bytes-max"
                                                                     : "the fixed limit";
}

void txn_step_begin(struct txn *t)
{
    route_free(t->route);
    t->route = route_create(t->front);
    route_apart(t->route);
    route_raw(t->route);
    route_impatient(t->route);
    route_set_writer(t->route, txn_writer(t));
    for (unsigned i = 0; i < txn_part_count(t); i++)
        txn_part_of(t, i)->asked = false;
}

/* Whether the step's request includes the row. *ret_key gets the row's entry. */
static bool row_named(const struct txn *t, const struct txn_row *row, enum machine_op op,
                      struct machine_txn_key *ret_key)
{
    struct record record;
    bool reads = op == MACHINE_NODES || (op == MACHINE_PEEK && !row->known) ||
                 (machine_op_locks(op) && !t->blind);
    bool written = !reads && txn_overlay_written(&t->overlay, row, &record);
    *ret_key = (struct machine_txn_key){
        .db = row->db, .flags = row->node ? MACHINE_KEY_NODE : 0, .key = row->key.bytes};
    if (written && (record.flags & RECORD_TOMBSTONE)) {
        ret_key->flags |= MACHINE_KEY_DELETE;
    } else if (written) {
        ret_key->flags |= MACHINE_KEY_PUT | (record_typed(&record) ? MACHINE_KEY_TYPED : 0);
        ret_key->value = record.value;
        ret_key->expire_ms = record_expiry(&record);
    } else if (reads && row->command && !row->node) {
        ret_key->flags |= MACHINE_KEY_WANTED;
        /* On a short disk, the sizes of the old values decide whether the writes are admitted. */
        if (row->bare && !t->overlay.moves_only)
            ret_key->flags |= MACHINE_KEY_BARE;
    }
    switch (op) {
    case MACHINE_LOCK:
    case MACHINE_LOCK_MORE:
        return written || row_lacks_lock(row);
    case MACHINE_PEEK:
        return true;
    case MACHINE_NODES:
        return row_lacks_node(row);
    case MACHINE_INTENT: /* it replaces the list of locks */
        CHECK(row->node || row->locked);
        return row->node ? written && !PLANTED(txn_intent_lacks_nodes) : true;
    default:
        return op == MACHINE_COMMIT && !t->blind && written;
    }
}

/* Builds the record that the home partition stores for a numbered request. The result has the state
 * machine's format. */
static void request_of(const struct txn *t, struct machine_request *q, struct buffer *said)
{
    *q = t->overlay.opened.request;
    if (q->number == 0)
        return;
    q->hash = machine_request_hash(&t->overlay.opened);
    q->result_long = t->result.len > MACHINE_REQUEST_KEPT_BYTES;
    if (q->result_long)
        return;
    buffer_append_u8(said, t->broken ? MACHINE_BROKEN : MACHINE_DONE);
    buffer_append_slice(said, buffer_slice(&t->result));
    q->result = buffer_slice(said);
}

bool txn_step_add(struct txn *t, struct txn_part *part, enum machine_op op, uint8_t flags)
{
    BUFFER_AUTO struct buffer conditions = {0}, keys = {0}, said = {0};
    MEM_AUTO uint16_t *others = mem_alloc(txn_part_count(t) * sizeof(*others));
    struct buffer *out;
    unsigned other_count = 0;
    struct machine_head head = {
        .op = op,
        .version = t->overlay.opened.version,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .spaces = &t->overlay.opened.spaces,
    };
    if (op == MACHINE_LOCK && !t->broken && t->overlay.shared == NULL)
        head.conditions = txn_overlay_conditions(&t->overlay, part->partition, &conditions);
    if (op == MACHINE_COMMIT)
        request_of(t, &head.request, &said);
    for (unsigned i = 0; op == MACHINE_COMMIT && i < txn_part_count(t); i++)
        if (txn_part_of(t, i) != part)
            others[other_count++] = txn_part_of(t, i)->partition;
    unsigned first = op == MACHINE_NODES ? part->unread : part->first;
    unsigned most = op == MACHINE_NODES ? MACHINE_NODES_MAX : UINT_MAX;
    for (unsigned i = first; i < part->first + part->count && head.commands < most; i++) {
        struct txn_row *row = txn_overlay_row(&t->overlay, i);
        struct machine_txn_key key;
        row->asked = row_named(t, row, op, &key);
        if (!row->asked)
            continue;
        row->locked |= machine_op_locks(op);
        machine_write_txn_key(&keys, &key);
        head.dbs |= UINT64_C(1) << row->db;
        head.commands++;
    }
    if (conditions.len + keys.len > txn_part_bytes_max(t->front) && op != MACHINE_PEEK)
        return false;
    part->item =
        route_add(t->route, part->partition, op != MACHINE_NODES && op != MACHINE_PEEK, &out);
    part->asked = true;
    if (machine_op_locks(op) || op == MACHINE_PEEK) /* the values of two full partitions fit */
        route_limit_results(t->route,
                            weight_copied_bytes_max(t->front->node) / 2 + ANSWER_HEADS_BYTES);
    if (t->tentative_us != 0 && (machine_op_locks(op) || op == MACHINE_PEEK)) {
        route_limit_results(t->route, TENTATIVE_READ_BYTES);
        route_hurries(t->route, t->tentative_us);
    }
    machine_write_head(out, &head);
    machine_write_txn(out, &t->id, flags, op == MACHINE_PEEK ? part->puts : t->time, others,
                      other_count);
    buffer_append_slice(out, buffer_slice(&conditions));
    buffer_append_slice(out, buffer_slice(&keys));
    route_added(t->route);
    return true;
}

static void recall_at(struct txn *t, int place)
{
    if (place >= 0 && !route_touches(t->route, (uint16_t)place))
        recall_add(t->route, (uint16_t)place, &t->overlay.opened);
}

/* An earlier home was a keyspace's former home, or the lowest partition of its declared keys. */
bool txn_step_recall(struct txn *t)
{
    uint64_t dbs = 0, seen = 0;
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_overlay_count(&t->overlay); i++)
        dbs |= UINT64_C(1) << txn_overlay_row(&t->overlay, i)->db;
    for (; dbs != 0 && !PLANTED(reroute_home_unasked); dbs &= dbs - 1)
        recall_at(t, recall_place(t->front->reach, (unsigned)__builtin_ctzll(dbs),
                                  &t->overlay.opened.request));
    if (route_count(t->route) == 0)
        return false;
    for (unsigned i = 0; i < txn_overlay_count(&t->overlay); i++) {
        const struct txn_row *row = txn_overlay_row(&t->overlay, i);
        if (!row->command || row->added || (seen >> row->db & 1))
            continue;
        seen |= UINT64_C(1) << row->db;
        if (row->key.partition != t->id.home)
            recall_at(t, row->key.partition);
    }
    return true;
}

enum machine_outcome txn_answer_of(const struct txn *t, const struct txn_part *part,
                                   struct slice *ret_result)
{
    enum machine_outcome outcome;
    *ret_result = slice_make(NULL, 0);
    if (route_outcome(t->route, part->item) != ROUTE_DONE)
        return MACHINE_BAD;
    struct slice result = route_result(t->route, part->item);
    if (machine_result(&result, &outcome) != 0)
        return MACHINE_BAD;
    *ret_result = result;
    return outcome;
}

bool txn_part_missed(const struct txn *t, const struct txn_part *part)
{
    return part->asked && (route_outcome(t->route, part->item) == ROUTE_UNREACHED ||
                           route_outcome(t->route, part->item) == ROUTE_UNCERTAIN);
}

struct txn_part *txn_first_failed(const struct txn *t)
{
    struct txn_part *failed = NULL, *final = NULL;
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct txn_part *part = txn_part_of(t, i);
        struct slice result;
        if (!part->asked)
            continue;
        enum machine_outcome outcome = txn_answer_of(t, part, &result);
        if (outcome == MACHINE_STALE && t->overlay.opened.request.number > 0)
            return part;
        if ((outcome == MACHINE_BROKEN || outcome == MACHINE_BAD) && final == NULL)
            final = part;
        if (outcome != MACHINE_DONE && failed == NULL)
            failed = part;
    }
    return final != NULL ? final : failed;
}

bool txn_take_records(struct txn *t, struct txn_part *part, struct slice result)
{
    struct reader r = {.left = result};
    struct record record;
    uint64_t stamp = reader_u64(&r);
    if (stamp > t->time)
        t->time = stamp;
    for (unsigned i = part->first; i < part->first + part->count && !t->blind; i++) {
        struct txn_row *row = txn_overlay_row(&t->overlay, i);
        if (!row->asked || !row->command)
            continue;
        if (!machine_txn_take_record(&r, &record))
            return false;
        txn_overlay_know(&t->overlay, row, &record);
    }
    bool watches = t->overlay.shared != NULL && t->overlay.opened.conditions > 0;
    for (unsigned i = part->first; i < part->first + part->count && watches && !t->blind; i++)
        if (txn_overlay_row(&t->overlay, i)->asked)
            txn_overlay_row(&t->overlay, i)->record.stamp = reader_u64(&r);
    part->lacks_locks = false;
    return !r.failed;
}

bool txn_take_nodes(struct txn *t, struct txn_part *part, struct slice result)
{
    struct reader r = {.left = result};
    struct record record;
    while (txn_part_lacks_nodes(part) && r.left.len > 0) {
        if (!machine_txn_take_record(&r, &record))
            return false;
        txn_overlay_know(&t->overlay, txn_overlay_row(&t->overlay, part->unread), &record);
        skip_known(t, part);
    }
    return result.len > 0 && r.left.len == 0;
}
