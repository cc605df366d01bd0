/* Fuzzes the sequence of events at one replica of a quorum keyspace: arbitrary messages from other
 * owners, mixed with local calls. No message may crash the replica or fail a CHECK, and every
 * message that it sends must be valid.
 *
 * One input byte selects the event, and the following bytes fill its fields. */
#include "replica_world.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* --- fields of messages --- */

static uint64_t take_actor(struct world *w)
{
    struct replica_status status;
    replica_status(w->r, &status);
    uint8_t kind = byte(w);
    return kind < 60    ? status.actor
           : kind < 220 ? (uint64_t)(2 + kind % 4) << DOTS_ACTOR_RANDOM_BITS | 2
                        : number(w);
}

static uint64_t take_stamp(struct world *w)
{
    uint8_t kind = byte(w);
    return kind < 100   ? w->clock + kind % 64 - 32
           : kind < 200 ? w->clock - hlc_stamp(kind % 16 * 300, kind % 3)
           : kind < 220 ? w->r->purge + kind % 4
                        : number(w);
}

static void take_dots(struct world *w, struct buffer *out)
{
    struct dots dots = {0};
    uint8_t kind = byte(w);
    if (kind < 20) {
        buffer_append_slice(out, raw(w));
        return;
    }
    if (kind < 120)
        dots_copy(&dots, replica_seen(w->r));
    for (unsigned n = kind % 4; n > 0; n--)
        dots_add(&dots, (struct dot){take_actor(w), number(w)});
    if (kind < 240)
        dots_encode(out, &dots);
    dots_free(&dots);
}

static void take_known(struct world *w, struct buffer *out)
{
    struct replica_status status;
    replica_status(w->r, &status);
    uint8_t kind = byte(w);
    if (kind < 10) {
        buffer_append_slice(out, raw(w));
        return;
    }
    uint32_t life = kind < 220 ? 1 : (uint32_t)number(w);
    buffer_append_u32(out, life);
    buffer_append_u64(out, kind < 200 ? w->r->agreed : take_stamp(w));
    buffer_append_u64(out, kind < 210 ? w->r->purge : take_stamp(w));
    buffer_append_u8(out, (uint8_t)(status.owners | (kind % 8 == 0 ? 128 : 0)));
    for (unsigned i = 0; i < status.owners; i++)
        buffer_append_u32(out, i == 0 && kind < 230 ? status.life : life);
}

static void take_op(struct world *w, struct buffer *out)
{
    static const char *const names[] = {"a", "b", "c"};
    BUFFER_AUTO struct buffer scratch = {0};
    uint8_t kind = byte(w);
    struct record held;
    struct version_edit edit;
    int64_t total;
    if (kind < 10) {
        buffer_append_slice(out, raw(w));
        return;
    }
    if (kind > 250)
        return;
    struct record_op op = {.key = {.bytes = slice_str(names[kind % 3]),
                                   .keyspace = KEYSPACE + (kind > 235 ? kind % 4 : 0),
                                   .partition = kind == 235 ? 1 : PLACE}};
    bool on = kind % 4 == 0 && on_get(w, &op.key, false, &held) == 0;
    struct version_base write = {take_stamp(w), take_actor(w), number(w)};
    version_edit_begin(&edit, on ? &held : NULL, write, on_now_ms(w), &scratch);
    switch (byte(w) % 4) {
    case 0:
        version_edit_delete(&edit);
        break;
    case 1:
        version_edit_set(&edit, slice_str("7"), byte(w) % 2 ? on_now_ms(w) + number(w) : 0);
        break;
    case 2:
        if (version_edit_add(&edit, (int64_t)number(w), &total) == 0)
            break;
        version_edit_delete(&edit);
        break;
    default:
        if (version_edit_expire(&edit, on_now_ms(w) + byte(w)) != 0)
            version_edit_set(&edit, raw(w), 0);
        break;
    }
    op.record = edit.record;
    record_op_encode(out, &op);
}

static uint32_t take_page(struct world *w, uint32_t page)
{
    uint8_t kind = byte(w);
    return kind < 200 ? page : kind < 230 ? page + 1 : (uint32_t)number(w);
}

static uint64_t take_id(struct world *w, uint16_t request)
{
    return byte(w) < 200 ? w->sent[request - MESSAGE_Q_WRITE] : number(w);
}

static void take_fields(struct world *w, struct raft_message *m, struct buffer *known,
                        struct buffer *op, struct buffer *dots)
{
    take_known(w, known);
    struct slice k = buffer_slice(known);
    switch (m->code) {
    case MESSAGE_Q_WRITE:
        take_op(w, op);
        take_dots(w, dots);
        m->q_write = (struct message_q_write){k, number(w), byte(w) % 2, buffer_slice(op),
                                              buffer_slice(dots)};
        break;
    case MESSAGE_Q_WROTE:
        take_op(w, op);
        take_dots(w, dots);
        m->q_wrote = (struct message_q_wrote){
            .known = k,
            .id = take_id(w, byte(w) % 2 ? MESSAGE_Q_WRITE : MESSAGE_Q_READ),
            .beaten = byte(w) % 2,
            .stamp = take_stamp(w),
            .op = buffer_slice(op),
            .seen = buffer_slice(dots)};
        break;
    case MESSAGE_Q_READ:
        m->q_read = (struct message_q_read){.known = k,
                                            .id = number(w),
                                            .heard = byte(w) % 8 == 0,
                                            .keyspace = KEYSPACE + byte(w) / 64,
                                            .key = byte(w) < 240 ? slice_str("a") : raw(w),
                                            .stamp = take_stamp(w),
                                            .actor = take_actor(w),
                                            .counter = number(w),
                                            .versions = number(w),
                                            .after = raw(w)};
        break;
    case MESSAGE_Q_VALUE:
        take_op(w, op);
        take_dots(w, dots);
        m->q_value = (struct message_q_value){.known = k,
                                              .id = take_id(w, MESSAGE_Q_READ),
                                              .state = byte(w) % 5,
                                              .has = byte(w) % 2,
                                              .op = buffer_slice(op),
                                              .seen = buffer_slice(dots)};
        break;
    case MESSAGE_Q_DOTS:
        take_dots(w, dots);
        m->q_dots =
            (struct message_q_dots){.known = k, .sure = byte(w) % 4, .dots = buffer_slice(dots)};
        break;
    case MESSAGE_Q_WANT:
        take_dots(w, dots);
        m->q_want = (struct message_q_want){.known = k,
                                            .stream = take_id(w, MESSAGE_Q_ROWS),
                                            .source = byte(w) < 200 ? w->source : number(w),
                                            .page = take_page(w, 0),
                                            .dots = buffer_slice(dots)};
        break;
    case MESSAGE_Q_ROWS:
        for (unsigned n = byte(w) % 4; n > 0; n--)
            take_op(w, op);
        take_dots(w, dots);
        m->q_rows = (struct message_q_rows){.known = k,
                                            .stream = take_id(w, MESSAGE_Q_WANT),
                                            .source = byte(w) < 200 ? 5 : number(w),
                                            .page = take_page(w, w->page),
                                            .more = byte(w) % 2,
                                            .sure = byte(w) % 3,
                                            .ops = buffer_slice(op),
                                            .dots = buffer_slice(dots)};
        break;
    case MESSAGE_Q_FLOOR:
        take_dots(w, dots);
        m->q_floor = (struct message_q_floor){k, number(w), take_stamp(w), buffer_slice(dots)};
        break;
    case MESSAGE_Q_SCRUB:
        for (unsigned n = byte(w) % 4; n > 0; n--)
            take_op(w, op);
        m->q_scrub = (struct message_q_scrub){.known = k,
                                              .id = 1 + byte(w) / 250,
                                              .step = byte(w) % 3,
                                              .page = number(w),
                                              .expired_ms = on_now_ms(w),
                                              .from = byte(w) < 200 ? slice_make(NULL, 0) : raw(w),
                                              .to = byte(w) < 100 ? slice_make(NULL, 0) : raw(w),
                                              .purge = w->r->purge,
                                              .ops = buffer_slice(op)};
        break;
    case MESSAGE_Q_SCRUBBED:
        for (unsigned n = byte(w) % 4; n > 0; n--)
            take_op(w, op);
        take_dots(w, dots);
        m->q_scrubbed =
            (struct message_q_scrubbed){.known = k,
                                        .id = take_id(w, MESSAGE_Q_SCRUB),
                                        .state = byte(w) % 6,
                                        .page = byte(w) < 220 ? w->range : number(w),
                                        .mended = number(w),
                                        .end = byte(w) < 200 ? slice_make(NULL, 0) : raw(w),
                                        .ops = buffer_slice(op),
                                        .dots = buffer_slice(dots)};
        break;
    default:
        take_dots(w, dots);
        m->q_agree = (struct message_q_agree){k, take_id(w, MESSAGE_Q_FLOOR), byte(w) % 2,
                                              buffer_slice(dots)};
        break;
    }
}

/* The message is encoded and decoded, so one that the decoder rejects never reaches the replica. */
static void take_message(struct world *w)
{
    BUFFER_AUTO struct buffer known = {0}, op = {0}, dots = {0}, bytes = {0};
    struct raft_message m, got;
    uint8_t kind = byte(w);
    memset(&m, 0, sizeof(m));
    m.code = (uint16_t)(MESSAGE_Q_WRITE + kind % (MESSAGE_Q_SCRUBBED - MESSAGE_Q_WRITE + 1));
    m.group = PLACE;
    m.to = kind == 255 ? 2 : 1;
    uint8_t from = byte(w);
    bool rows = m.code == MESSAGE_Q_ROWS && from < 200;
    m.from = rows ? w->sent_to[MESSAGE_Q_WANT - MESSAGE_Q_WRITE] : 2u + from % 16 % 4;
    m.term = w->map.epoch + (kind > 250) - (kind < 5);
    take_fields(w, &m, &known, &op, &dots);
    message_encode(&bytes, &m);
    struct slice encoded = buffer_slice(&bytes);
    if (message_decode(&encoded, &got) == 0)
        replica_message(w->r, &got);
}

/* --- clients --- */

static void on_run(struct replica_write *write, struct version_edit *edit)
{
    const struct client *c = container_of(write, struct client, write);
    int64_t total;
    if (c->does % 4 == 0)
        version_edit_delete(edit);
    else if (c->does % 4 == 1)
        version_edit_set(edit, slice_str("1"), 0);
    else if (c->does % 4 == 2)
        version_edit_add(edit, 3, &total);
    else
        version_edit_expire(edit, edit->now_ms + 50);
}

static void on_written(struct replica_write *write, int st)
{
    container_of(write, struct client, write)->writes = false;
}

static void on_read(struct replica_read *read, int st, const struct record *record)
{
    container_of(read, struct client, read)->reads = false;
}

static void client_asks(struct world *w)
{
    static const unsigned needs[] = {1, 2, REPLICA_MAJORITY, REPLICA_ALL};
    struct client *c = &w->clients[byte(w) % CLIENTS];
    struct key key = {.bytes = slice_str("a"), .keyspace = KEYSPACE, .partition = PLACE};
    unsigned need = needs[byte(w) % 4];
    uint8_t does = byte(w);
    if (does < 100 && !c->writes) {
        c->does = does;
        c->write = (struct replica_write){.key = key,
                                          .need = need,
                                          .looks = does % 4 > 1,
                                          .builds = does % 4 > 1,
                                          .run = on_run,
                                          .done = on_written};
        c->writes = true;
        if (replica_write(w->r, &c->write) != 0)
            c->writes = false;
    } else if (does < 200 && !c->reads) {
        c->read = (struct replica_read){
            .key = key, .need = need, .done = on_read, .heard = does % 8 == 0};
        c->reads = true;
        if (replica_read(w->r, &c->read) != 0)
            c->reads = false;
    } else if (does >= 200 && c->writes) {
        replica_write_cancel(w->r, &c->write);
        c->writes = false;
    }
}

/* --- other events --- */

static void start(struct world *w, enum replica_past past)
{
    BUFFER_AUTO struct buffer state = w->state;
    w->state = (struct buffer){0};
    for (unsigned i = 0; i < CLIENTS; i++)
        w->clients[i].writes = w->clients[i].reads = false;
    struct replica_start s = {.ops = &ops,
                              .ctx = w,
                              .place = PLACE,
                              .id = 1,
                              .epoch = w->map.epoch,
                              .owners = w->map.owners,
                              .other = w->map.other,
                              .stage = w->map.stage,
                              .home = 1,
                              .past = past,
                              .forgets = past == REPLICA_LOST && state.len > 0,
                              .reserved = w->clock,
                              .state = buffer_slice(&state),
                              .replay = state.len > 0 ? &w->replay : NULL,
                              .timeout_us = 1000000,
                              .round_gap_us = 2000000,
                              .latest = &w->latest};
    CHECK(replica_create(&s, &w->r) == 0);
    replica_keep(w->r);
}

static void rows_free(struct world *w)
{
    for (unsigned i = 0; i < w->rows_count; i++) {
        buffer_free(&w->rows[i].key);
        buffer_free(&w->rows[i].record);
    }
    w->rows_count = 0;
}

static void start_again(struct world *w, enum replica_past past)
{
    replica_free(w->r);
    CHECK(w->fetches_count == 0 && w->walks[0] == NULL && w->walks[1] == NULL &&
          w->walks[2] == NULL);
    start(w, past);
}

static void move(struct world *w)
{
    static const enum ring_stage next[] = {[RING_SETTLED] = RING_WRITE_BOTH,
                                           [RING_WRITE_BOTH] = RING_READ_NEW,
                                           [RING_READ_NEW] = RING_CLEANUP,
                                           [RING_CLEANUP] = RING_SETTLED};
    struct ring_set owners = w->map.owners;
    w->map.epoch++;
    w->map.stage = (uint8_t)next[w->map.stage];
    if (w->map.stage == RING_WRITE_BOTH)
        w->map.other = (struct ring_set){.count = 3, .list = {{1, 1}, {2, 2}, {4, 4}}};
    if (w->map.stage == RING_CLEANUP) {
        w->map.owners = w->map.other;
        w->map.other = owners;
    }
    if (w->map.stage == RING_SETTLED) {
        w->map.owners = (struct ring_set){.count = 3, .list = {{1, 1}, {2, 2}, {3, 3}}};
        w->map.other.count = 0;
    }
    replica_members(w->r, w->map.epoch, &w->map);
}

static void fetched(struct world *w)
{
    if (w->fetches_count == 0)
        return;
    struct fetch f = w->fetches[--w->fetches_count];
    int st = byte(w) == 1 ? ST_IO : 0;
    if (st == 0)
        row_of(w, &f.key, true)->cold = false;
    f.fetch->done(f.fetch, st);
}

static void walked(struct world *w)
{
    unsigned slot = byte(w) % WALKS;
    struct replica_walk *walk = w->walks[slot];
    if (walk == NULL)
        return;
    w->walks[slot] = NULL;
    for (unsigned i = 0; i < w->rows_count; i++) {
        const struct row *row = &w->rows[i];
        struct record_op op = {.key = {.bytes = buffer_slice(&row->key),
                                       .keyspace = row->keyspace,
                                       .partition = PLACE}};
        if (row->record.len > 0 && record_decode(buffer_slice(&row->record), &op.record) == 0 &&
            !version_known(&op.record, walk->lacks_beyond))
            record_op_encode(walk->out, &op);
    }
    walk->page(walk, byte(w) == 1 ? ST_IO : 0, byte(w) % 4 == 0);
}

static void freeze(struct world *w)
{
    for (unsigned i = 0; i < w->rows_count; i++)
        w->rows[i].cold = true;
    w->frozen = w->clock;
    w->freezes++;
    replica_keep(w->r);
}

/* Mimics the end of a turn (src/replication/group/quorums.c). */
static void settle(struct world *w)
{
    uint64_t puts = replica_puts(w->r);
    if (replica_outdated(w->r)) {
        buffer_clear(&w->state);
        rows_free(w);
        start_again(w, REPLICA_LOST);
        return;
    }
    if (replica_silent(w->r))
        replica_begin(w->r);
    replica_written(w->r, puts);
    replica_durable(w->r, puts);
    if (replica_sync_wanted(w->r) != 0)
        replica_synced(w->r, puts);
}

/* Runs the queries that other modules make on a replica. */
static void look(struct world *w)
{
    struct key key = {.bytes = slice_str("a"), .keyspace = KEYSPACE, .partition = PLACE};
    uint64_t id = 1 + byte(w) % 5;
    struct replica_reach reach;
    struct record record;
    enum ring_stage next;
    replica_ask_news(w->r);
    replica_behind_us(w->r);
    replica_lacks(w->r);
    replica_was_level(w->r);
    replica_purge_awaits(w->r);
    replica_may_step(w->r, &next);
    replica_reach(w->r, 2, &reach);
    replica_hope(w->r, REPLICA_MAJORITY, &reach);
    replica_missing(w->r, id);
    if (replica_get(w->r, &key, &record) == 0)
        replica_known(w->r, id, &record);
}

static void take_event(struct world *w)
{
    uint8_t kind = byte(w);
    switch (kind % 16) {
    case 0:
        w->now_us += (uint64_t)byte(w) * 20000;
        replica_tick(w->r);
        break;
    case 1:
        client_asks(w);
        break;
    case 2:
        fetched(w);
        break;
    case 3:
        walked(w);
        break;
    case 4:
    case 5:
        settle(w);
        break;
    case 6:
        if (kind < 64)
            freeze(w);
        else if (kind < 96)
            move(w);
        else if (kind < 128)
            start_again(w, REPLICA_SAFE + byte(w) % 3);
        else if (kind < 192)
            replica_compare(w->r);
        else
            look(w);
        break;
    default:
        take_message(w);
    }
    CHECK(w->r->purge <= w->r->agreed);
    replica_due_us(w->r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct world *w = mem_zalloc(sizeof(*w));
    w->data = data;
    w->size = size;
    w->random = prng_make(1);
    w->clock = hlc_stamp(BEGIN_MS, 0);
    w->now_us = 1000000;
    w->map = (struct ring_row){.epoch = 5, .stage = RING_SETTLED};
    w->map.owners = (struct ring_set){.count = 3, .list = {{1, 1}, {2, 2}, {3, 3}}};
    latest_pool_init(&w->latest, 1000, 60); /* a few blocks of two keys */
    replay_init(&w->replay, &w->latest);
    start(w, REPLICA_NEW);
    settle(w);
    while (w->size != 0)
        take_event(w);
    replica_free(w->r);
    rows_free(w);
    free(w->rows);
    free(w->fetches);
    buffer_free(&w->state);
    replay_done(&w->replay);
    free(w);
    return 0;
}
