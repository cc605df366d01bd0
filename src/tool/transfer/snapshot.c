#include "transfer/snapshot.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "client/interrupt.h"
#include "types/rdb_file.h"

#define STRING_BYTES_MAX ((uint64_t)512 << 20) /* Redis' own limit, unless it was raised */

struct reading {
    struct rdb_in in;
    struct snapshot *snapshot;
    struct part_maker maker;
    enum head_type type;
    bool wanted; /* the current key is to be imported */
};

static int refill(struct rdb_in *in)
{
    struct reading *r = container_of(in, struct reading, in);
    if (interrupt_pending())
        return failure_set(r->maker.failure, ST_AGAIN, "interrupted.");
    return input_take_bytes(r->snapshot->input, r->maker.failure, &in->ready);
}

static int add_element(struct part_maker *m, enum head_type type, const struct element *element)
{
    char score[32];
    part_add_word(m, element->member);
    if (type == TYPE_HASH)
        part_add_word(m, element->value);
    if (type == TYPE_HASH && element->expire_ms != 0)
        part_add_number(m, (int64_t)element->expire_ms);
    if (type == TYPE_ZSET) {
        snprintf(score, sizeof(score), "%.17g", element->score);
        part_add_word(m, slice_str(score));
    }
    return part_end_row(m, part_kind_of(type));
}

static int on_piece(void *ctx, const struct piece *p)
{
    struct reading *r = ctx;
    struct part_maker *m = &r->maker;
    if (!r->wanted)
        return 0;
    r->snapshot->behind.offset = r->in.offset;
    switch (p->kind) {
    case PIECE_STRING:
        m->entry.value = p->string;
        return m->visit(m->ctx, &m->entry, m->failure);
    case PIECE_ELEMENT:
        return add_element(m, r->type, &p->element);
    case PIECE_ENTRY:
        part_add_id(m, p->entry.id);
        buffer_append_slice(&m->row, p->entry.bytes);
        return part_end_row(m, PART_ENTRIES);
    case PIECE_COUNTERS:
        part_add_id(m, p->counters.last);
        part_add_number(m, (int64_t)p->counters.added);
        part_add_id(m, p->counters.max_deleted);
        return part_end_row(m, PART_COUNTERS);
    case PIECE_GROUP:
        part_add_word(m, p->group.name);
        part_add_id(m, p->group.last);
        part_add_number(m, p->group.read == STREAM_UNKNOWN ? -1 : (int64_t)p->group.read);
        return part_end_row(m, PART_GROUPS);
    case PIECE_CONSUMER:
        part_add_word(m, p->group_name);
        part_add_word(m, p->consumer.name);
        return part_end_row(m, PART_CONSUMERS);
    default:
        CHECK(p->kind == PIECE_PENDING);
        part_add_word(m, p->group_name);
        part_add_id(m, p->pending.id);
        part_add_word(m, p->pending.consumer);
        part_add_number(m, (int64_t)p->pending.delivered_ms);
        part_add_number(m, (int64_t)p->pending.deliveries);
        return part_end_row(m, PART_PENDING);
    }
}

static void read_key(struct reading *r, const struct rdb_file *file)
{
    const struct args *args = r->snapshot->args;
    struct rdb_value value = {.in = &r->in, .visit = on_piece, .ctx = r};
    struct part_maker *m = &r->maker;
    char database[NUMBER_TEXT_MAX];
    snprintf(database, sizeof(database), "%" PRIu64, file->database);
    if (file->database != 0 && !args->all && !args->keyspace_given) {
        failure_set(m->failure, ST_INVALID,
                    "the snapshot has keys in database %s: say --all to put each database into the "
                    "keyspace of its number, or --keyspace to put all into one.",
                    database);
        rdb_fail(&r->in, ST_INVALID, NULL);
        return;
    }
    r->type = rdb_value_type(file->rdb_type);
    part_begin(m, (struct entry_view){.key = buffer_slice(&file->key),
                                      .expires_at_ms = file->expires_at_ms,
                                      .keyspace = database});
    r->snapshot->rdb_type = file->rdb_type;
    r->snapshot->value_offset = r->in.offset;
    rdb_value_read(&value, file->rdb_type);
    r->snapshot->behind.offset = r->in.offset;
    if (!r->wanted)
        return;
    if (r->in.why != NULL && m->entry.part.number > 1)
        part_refuse(m, "the file is damaged within this key");
    if (r->in.status == 0)
        rdb_fail(&r->in,
                 value.refusal[0] == '\0' ? part_end(m)
                                          : part_refuse(m, "Torc can't store %s", value.refusal),
                 NULL);
}

static int explain(const struct snapshot *s, const struct rdb_in *in, struct failure *failure)
{
    const char *name = strcmp(s->path, "-") == 0 ? "the standard input" : s->path;
    if (in->status == ST_VERSION)
        return failure_set(failure, in->status,
                           "%.200s (RDB %u) can't be read at byte %" PRIu64
                           ": %s. Load it into its server, and use torc import redis://host:port.",
                           name, in->version, in->offset, in->why);
    return failure_set(failure, in->status, "%.200s is damaged at byte %" PRIu64 ": %s.", name,
                       in->offset, in->why);
}

int snapshot_read(struct snapshot *s, uint64_t first, entry_visit visit, void *ctx,
                  struct failure *failure)
{
    struct reading r = {
        .in = {.refill = refill,
               .string_bytes_max = STRING_BYTES_MAX,
               .unpack_bytes_left = UINT64_MAX},
        .snapshot = s,
        .maker = {.visit = visit, .ctx = ctx, .failure = failure},
    };
    struct rdb_file file = {
        .in = &r.in, .on_library = visit != NULL ? s->on_library : NULL, .ctx = ctx};
    s->behind = (struct input_place){.line = 1};
    while (r.in.status == 0 && rdb_file_next(&file)) {
        r.wanted = s->behind.line++ >= first;
        read_key(&r, &file);
    }
    s->functions = file.functions;
    s->module_records = file.module_records;
    s->slot_imports = file.slot_imports;
    s->stream_database = file.stream_database;
    buffer_free(&file.key);
    part_maker_free(&r.maker);
    return r.in.why != NULL ? explain(s, &r.in, failure) : r.in.status;
}

int snapshot_check(struct snapshot *s, struct failure *failure)
{
    if (args_describe_text(s->args))
        return failure_set(failure, ST_INVALID,
                           "this is a snapshot (RDB), and the options that describe JSON or CSV do "
                           "not apply: leave them out.");
    if (input_bytes(s->input) == 0)
        return 0;
    int st = snapshot_read(s, UINT64_MAX, NULL, NULL, failure);
    if (st == 0)
        return input_seek(s->input, (struct input_place){.line = 1}, failure);
    const struct failure why = *failure;
    return failure_set(failure, st, "%s Nothing was stored.%s", why.text,
                       st == ST_CORRUPT ? " To store the keys before that byte, pipe the file: "
                                          "cat FILE | torc import -"
                                        : "");
}
