#include "group/group_log.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_log_private.h"

#define STATE_FORMAT           1
#define STATE_FORMAT_PROMISE   2
#define STATE_PROMISE_BYTES    2
#define STATE_HEAD_BYTES       (2 + 8 * 8 + 4)
#define STATE_CONFIG_BYTES_MAX 512
#define STATE_RESET            1
#define STATE_END              2
#define STATE_DAMAGED          4
#define ENTRIES_MIN            8
#define SKIP_SLACK_ENTRIES     64

/* What replay has seen and only the start needs. */
struct group_log_replayed {
    uint64_t stamp; /* none of a command is above */
    uint64_t owed;  /* entries go up to that index */
    size_t configs_count;
    struct replayed_config { /* an entry with a configuration */
        uint64_t index, term;
        struct buffer data;
    } * configs;
};

static int reader_entries(struct raft_reader *reader, uint64_t first, uint64_t last,
                          uint64_t bytes_max, struct raft_entry *ret_entries, unsigned cap,
                          unsigned *ret_count)
{
    return group_log_entries(container_of(reader, struct group_log, reader), first, last, bytes_max,
                             ret_entries, cap, ret_count);
}

static uint64_t reader_term(struct raft_reader *reader, uint64_t index)
{
    return group_log_term(container_of(reader, struct group_log, reader), index);
}

void group_log_init(struct group_log *log, struct group_log_owner *owner, uint32_t group)
{
    *log = (struct group_log){
        .reader = {.entries = reader_entries, .term = reader_term},
        .owner = owner,
        .group = group,
    };
}

static struct group_log_replayed *replayed_of(struct group_log *log)
{
    if (log->replayed == NULL)
        log->replayed = mem_zalloc(sizeof(*log->replayed));
    return log->replayed;
}

static void replayed_free(struct group_log *log)
{
    struct group_log_replayed *r = log->replayed;
    for (size_t i = 0; r != NULL && i < r->configs_count; i++)
        buffer_free(&r->configs[i].data);
    free(r != NULL ? r->configs : NULL);
    free(r);
    log->replayed = NULL;
}

static void config_set(struct group_log *log, const struct raft_config *config)
{
    free(log->config);
    log->config = config != NULL && config->count > 0 ? raft_config_dup(config) : NULL;
}

void group_log_free(struct group_log *log)
{
    CHECK(!group_log_busy(log));
    group_log_window_free(log);
    replayed_free(log);
    config_set(log, NULL);
    free(log->entries);
    log->entries = NULL;
}

/* --- the entries in memory --- */

static struct group_log_entry *entry_at(const struct group_log *log, uint64_t index)
{
    struct group_log_entries *e = log->entries;
    CHECK(group_log_holds(log, index));
    return &e->list[e->skip + (index - e->first)];
}

/* Entry i of those that are there. */
static struct group_log_entry *nth(const struct group_log *log, uint32_t i)
{
    return &log->entries->list[log->entries->skip + i];
}

const struct group_log_entry *group_log_entry(const struct group_log *log, uint64_t index)
{
    return entry_at(log, index);
}

bool group_log_has(const struct group_log *log, uint64_t index, uint64_t term)
{
    return group_log_holds(log, index) && entry_at(log, index)->lsn != 0 &&
           entry_at(log, index)->term == term;
}

uint64_t group_log_last(const struct group_log *log)
{
    const struct group_log_entries *e = log->entries;
    return group_log_count(log) > 0 ? e->first + e->count - 1 : log->state.base_index;
}

uint64_t group_log_term(const struct group_log *log, uint64_t index)
{
    if (index == log->state.base_index)
        return log->state.base_term;
    return entry_at(log, index)->term;
}

uint64_t group_log_bytes(const struct group_log *log)
{
    return log->entries != NULL ? log->entries->bytes : 0;
}

static struct group_log_entries *resize(struct group_log *log, uint64_t cap)
{
    bool fresh = log->entries == NULL;
    CHECK(cap <= UINT32_MAX);
    size_t bytes = sizeof(*log->entries) + cap * sizeof(log->entries->list[0]);
    log->entries = mem_realloc(log->entries, bytes);
    if (fresh)
        *log->entries = (struct group_log_entries){.first = log->state.base_index + 1};
    log->entries->cap = (uint32_t)cap;
    return log->entries;
}

static void close_up(struct group_log_entries *e)
{
    memmove(e->list, e->list + e->skip, e->count * sizeof(e->list[0]));
    e->skip = 0;
}

/* Room for `more` behind the last one. */
static void make_room(struct group_log *log, uint64_t more)
{
    struct group_log_entries *e = log->entries;
    if (e != NULL && e->skip > 0 && e->skip >= e->count + SKIP_SLACK_ENTRIES)
        close_up(e);
    uint64_t cap = e != NULL ? e->cap : 0;
    uint64_t need = more + (e != NULL ? (uint64_t)e->skip + e->count : 0);
    if (need <= cap)
        return;
    cap = cap == 0 ? ENTRIES_MIN : cap * 2;
    resize(log, cap > need ? cap : need);
}

static void entries_rest(struct group_log *log)
{
    struct group_log_entries *e = log->entries;
    bool grew = log->grew;
    log->grew = false;
    if (grew || e == NULL || e->cap == e->count)
        return;
    if (e->count > 0) {
        close_up(e);
        resize(log, e->count);
        return;
    }
    free(e);
    log->entries = NULL;
}

static void cut_from(struct group_log *log, uint64_t index)
{
    struct group_log_entries *e = log->entries;
    while (group_log_count(log) > 0 && e->first + e->count > index) {
        e->count--;
        e->bytes -= e->list[e->skip + e->count].bytes;
    }
    if (e != NULL && e->count == 0)
        e->skip = 0;
}

/* There are none up to the index, which is the base's. */
static void cut_to(struct group_log *log, uint64_t index)
{
    struct group_log_entries *e = log->entries;
    while (group_log_count(log) > 0 && e->first <= index) {
        e->bytes -= e->list[e->skip].bytes;
        e->first++;
        e->skip++;
        e->count--;
    }
    if (e != NULL && e->count == 0) {
        e->skip = 0;
        e->first = index + 1;
    }
}

static void push(struct group_log *log, const struct group_log_entry *entry)
{
    make_room(log, 1);
    struct group_log_entries *e = log->entries;
    e->list[e->skip + e->count++] = *entry;
    e->bytes += entry->bytes;
    log->grew = true;
}

/* Where the entries begin, when there are none yet. */
static void begin_at(struct group_log *log, uint64_t index)
{
    make_room(log, 1);
    if (log->entries->count == 0)
        log->entries->first = index;
}

/* --- recovery --- */

/* Whoever wrote the copy had this entry in his log; what was there before may have been cut off the
 * commit log already, and the entries behind the copy may precede it there. */
static int replay_copy(struct group_log *log, uint64_t index, const struct group_log_entry *entry)
{
    begin_at(log, index);
    if (index < log->entries->first) {
        uint64_t hole = log->entries->first - index;
        if (hole > GROUP_LOG_HOLE_MAX)
            return ST_CORRUPT;
        make_room(log, hole);
        struct group_log_entries *e = log->entries;
        struct group_log_entry *at = e->list + e->skip;
        memmove(at + hole, at, e->count * sizeof(*at));
        memset(at, 0, hole * sizeof(*at));
        e->count += (uint32_t)hole;
        e->first = index;
    }
    uint64_t place = index - log->entries->first;
    if (place > log->entries->count + (uint64_t)GROUP_LOG_HOLE_MAX)
        return ST_CORRUPT;
    while (place > log->entries->count) /* written forward again, behind this one */
        push(log, &(struct group_log_entry){0});
    if (place == log->entries->count) {
        push(log, entry);
        return 0;
    }
    struct group_log_entry *at = entry_at(log, index);
    log->entries->bytes += (uint64_t)entry->bytes - at->bytes;
    *at = *entry;
    return 0;
}

uint64_t group_log_stamp(struct slice data)
{
    return data.len >= 1 + 8 ? bytes_get_u64(data.data + 1) : 0;
}

static void replayed_config(struct group_log *log, uint64_t index, uint64_t term, struct slice data)
{
    struct group_log_replayed *seen = replayed_of(log);
    seen->configs = mem_realloc(seen->configs, (seen->configs_count + 1) * sizeof(*seen->configs));
    struct replayed_config *c = &seen->configs[seen->configs_count++];
    *c = (struct replayed_config){.index = index, .term = term};
    buffer_append_slice(&c->data, data);
}

/* What the core or the group must know of the data. */
static void replay_note(struct group_log *log, const struct log_record *record, uint8_t type)
{
    struct slice data = slice_make(record->payload.data + 1, record->payload.len - 1);
    struct group_log_replayed *seen = replayed_of(log);
    if (type == RAFT_COMMAND) {
        uint64_t stamp = group_log_stamp(data);
        seen->stamp = stamp > seen->stamp ? stamp : seen->stamp;
    }
    if (type == RAFT_CONFIG)
        replayed_config(log, record->index, record->term, data);
}

static int replay_entry(struct group_log *log, const struct log_record *record)
{
    if (record->payload.len < 1 || record->index == 0 || record->index >= RAFT_INDEX_MAX ||
        record->term == 0 || record->term >= RAFT_INDEX_MAX ||
        record->payload.len - 1 > RAFT_ENTRY_BYTES_MAX)
        return ST_CORRUPT;
    uint8_t type = record->payload.data[0];
    struct group_log_entry entry = {
        .lsn = record->lsn,
        .term = record->term,
        .bytes = (uint32_t)record->payload.len - 1,
        .type = type & (uint8_t)~ENTRY_COPY,
    };
    if (entry.type >= RAFT_ENTRY_TYPES)
        return ST_VERSION;
    replay_note(log, record, entry.type);
    if (!(type & ENTRY_COPY) || log->replayed->owed < record->index)
        log->replayed->owed = record->index;
    if (record->index <= log->state.base_index)
        return 0;
    if (type & ENTRY_COPY && !PLANTED(copy_replayed_as_entry))
        return replay_copy(log, record->index, &entry);
    cut_from(log, record->index);
    begin_at(log, record->index);
    if (record->index - (log->entries->first + log->entries->count) > GROUP_LOG_HOLE_MAX)
        return ST_CORRUPT;
    while (record->index !=
           log->entries->first + log->entries->count) /* cut off: copies will follow, or a base */
        push(log, &(struct group_log_entry){0});
    push(log, &entry);
    return 0;
}

static int replay_state(struct group_log *log, const struct log_record *record)
{
    struct slice p = record->payload;
    if (p.len < 1)
        return ST_CORRUPT;
    if (p.data[0] != STATE_FORMAT && p.data[0] != STATE_FORMAT_PROMISE)
        return ST_VERSION;
    size_t behind = p.data[0] == STATE_FORMAT_PROMISE ? STATE_PROMISE_BYTES : 0;
    if (p.len < STATE_HEAD_BYTES + behind)
        return ST_CORRUPT;
    const uint8_t *at = p.data + 2;
    uint32_t config_bytes = bytes_get_u32(at + 64);
    if (p.len - STATE_HEAD_BYTES - behind != config_bytes)
        return ST_CORRUPT;
    struct raft_config config = {0};
    int st = 0;
    if (config_bytes > 0)
        st = raft_config_decode(slice_make(at + 68, config_bytes), &config);
    log->state = (struct group_log_state){
        .term = record->term,
        .vote = bytes_get_u64(at),
        .commit = bytes_get_u64(at + 8),
        .replica = bytes_get_u64(at + 16),
        .birth = bytes_get_u64(at + 24),
        .base_index = bytes_get_u64(at + 32),
        .base_term = bytes_get_u64(at + 40),
        .base_stamp = bytes_get_u64(at + 48),
        .promise_ms = behind > 0 ? bytes_get_u16(p.data + p.len - behind) : 0,
    };
    config_set(log, &config);
    log->unfit = (p.data[1] & STATE_DAMAGED) != 0;
    replayed_of(log)->owed = bytes_get_u64(at + 56);
    log->state_lsn = record->lsn;
    log->found = !(p.data[1] & STATE_END);
    if (p.data[1] & (STATE_RESET | STATE_END)) {
        cut_from(log, 0);
        log->damaged = false;
    }
    cut_to(log, log->state.base_index);
    return st != 0 ? ST_CORRUPT : 0;
}

int group_log_replay(struct group_log *log, const struct log_record *record)
{
    int st = record->type == LOG_ENTRY ? replay_entry(log, record) : replay_state(log, record);
    if (st != 0)
        log->damaged = true;
    return st;
}

static struct slice config_find(const struct group_log *log, uint64_t index, uint64_t term)
{
    const struct group_log_replayed *seen = log->replayed;
    for (size_t i = seen != NULL ? seen->configs_count : 0; i > 0; i--)
        if (seen->configs[i - 1].index == index && seen->configs[i - 1].term == term)
            return buffer_slice(&seen->configs[i - 1].data);
    return slice_make(NULL, 0);
}

uint64_t group_log_replayed_stamp(const struct group_log *log)
{
    return log->replayed != NULL ? log->replayed->stamp : 0;
}

void group_log_config(const struct group_log *log, struct raft_config *ret_config)
{
    if (log->config != NULL)
        *ret_config = raft_config_copy(log->config);
    else if (log->raft != NULL)
        raft_config_at(log->raft, log->state.base_index, ret_config);
    else
        *ret_config = (struct raft_config){0};
}

int group_log_restore(struct group_log *log, struct raft *raft)
{
    int st = 0;
    for (uint32_t i = 0; i < group_log_count(log) && st == 0; i++) {
        const struct group_log_entry *e = nth(log, i);
        struct raft_entry entry = {
            .index = log->entries->first + i, .term = e->term, .type = e->type};
        entry.data = e->type == RAFT_CONFIG ? config_find(log, entry.index, entry.term)
                                            : slice_make(NULL, e->bytes);
        st = raft_restore(raft, &entry);
    }
    replayed_free(log);
    config_set(log, NULL);
    log->raft = raft;
    return st;
}

int group_log_check(const struct group_log *log)
{
    if (log->damaged)
        return ST_CORRUPT;
    if (group_log_count(log) > 0 && log->entries->first != log->state.base_index + 1)
        return ST_CORRUPT;
    if (log->replayed != NULL && group_log_last(log) < log->replayed->owed)
        return ST_CORRUPT;
    uint64_t term = log->state.base_term;
    for (uint32_t i = 0; i < group_log_count(log); i++) {
        const struct group_log_entry *e = nth(log, i);
        if (e->lsn == 0 || e->term < term)
            return ST_CORRUPT;
        term = e->term;
    }
    return 0;
}

/* --- writing --- */

void group_log_append(struct group_log *log, struct log_batch *batch,
                      const struct raft_entry *entry)
{
    cut_from(log, entry->index);
    CHECK(entry->index == group_log_last(log) + 1);
    CHECK(entry->data.len <= RAFT_ENTRY_BYTES_MAX);
    struct buffer *out = log_batch_begin(batch, LOG_ENTRY, log->group, entry->index, entry->term);
    buffer_append_u8(out, entry->type);
    buffer_append_slice(out, entry->data);
    CHECK(log_batch_end(batch) == 0);
    push(log, &(struct group_log_entry){
                  .term = entry->term, .bytes = (uint32_t)entry->data.len, .type = entry->type});
}

static void put_state(struct group_log *log, struct log_batch *batch, uint8_t flags)
{
    const struct group_log_state *s = &log->state;
    BUFFER_AUTO struct buffer bytes = {0};
    struct raft_config config;
    group_log_config(log, &config);
    if (config.count > 0)
        raft_config_encode(&bytes, &config);
    struct buffer *out = log_batch_begin(batch, LOG_HARDSTATE, log->group, 0, s->term);
    buffer_append_u8(out, log->state.promise_ms != 0 ? STATE_FORMAT_PROMISE : STATE_FORMAT);
    buffer_append_u8(out, flags | (log->unfit ? STATE_DAMAGED : 0));
    buffer_append_u64(out, s->vote);
    buffer_append_u64(out, s->commit);
    buffer_append_u64(out, s->replica);
    buffer_append_u64(out, s->birth);
    buffer_append_u64(out, s->base_index);
    buffer_append_u64(out, s->base_term);
    buffer_append_u64(out, s->base_stamp);
    buffer_append_u64(out, group_log_last(log));
    buffer_append_u32(out, (uint32_t)bytes.len);
    buffer_append_slice(out, buffer_slice(&bytes));
    if (s->promise_ms != 0)
        buffer_append_u16(out, s->promise_ms);
    CHECK(log_batch_end(batch) == 0);
}

void group_log_write_state(struct group_log *log, struct log_batch *batch, bool reset)
{
    if (reset) {
        cut_from(log, 0);
        cut_to(log, log->state.base_index);
        if (log->replayed != NULL)
            log->replayed->owed = log->state.base_index; /* what it saw beyond is void */
    }
    put_state(log, batch, reset ? STATE_RESET : 0);
}

void group_log_anew(struct group_log *log, struct log_batch *batch, uint64_t replica,
                    uint64_t birth, const struct raft_config *config)
{
    BUFFER_AUTO struct buffer data = {0};
    raft_config_encode(&data, config);
    struct raft_entry entry = {.index = group_log_last(log) + 1,
                               .term = log->state.term,
                               .type = RAFT_CONFIG,
                               .data = buffer_slice(&data)};
    group_log_append(log, batch, &entry);
    replayed_config(log, entry.index, entry.term, entry.data);
    log->state.replica = replica;
    log->state.birth = birth;
    log->state.vote = 0;
    put_state(log, batch, 0);
}

void group_log_write_end(struct group_log *log, struct log_batch *batch)
{
    cut_from(log, 0);
    put_state(log, batch, STATE_END);
}

void group_log_written(struct group_log *log, const struct log_record *record, uint64_t end_lsn)
{
    log->written_lsn = end_lsn;
    if (record->type == LOG_HARDSTATE) {
        log->state_lsn = record->lsn;
        return;
    }
    if (!group_log_holds(log, record->index))
        return; /* replaced or let go before it was written */
    struct group_log_entry *entry = entry_at(log, record->index);
    if (entry->term == record->term)
        entry->lsn = record->lsn;
}

void group_log_set_base(struct group_log *log, uint64_t index, uint64_t term, uint64_t stamp,
                        const struct raft_config *config)
{
    CHECK(index >= log->state.base_index);
    log->state.base_index = index;
    log->state.base_term = term;
    log->state.base_stamp = stamp;
    config_set(log, config);
    cut_to(log, index);
}

void group_log_rest(struct group_log *log)
{
    struct raft_status core;
    entries_rest(log);
    if (log->config != NULL && log->raft != NULL) {
        raft_status(log->raft, &core);
        if (core.first_index == log->state.base_index + 1)
            config_set(log, NULL); /* a snapshot's, and the core has it by now */
    }
    group_log_window_rest(log);
}

/* --- retention --- */

/* Whatever was written since the last look stands above what was the lowest then: if that is still
 * there, it still is. To look at all entries each time would stop the shard for milliseconds. */
static uint64_t lowest_lsn(const struct group_log *log)
{
    uint64_t lowest = log->state_lsn;
    for (uint32_t i = 0; i < group_log_count(log) && lowest != log->next_lsn; i++) {
        uint64_t lsn = nth(log, i)->lsn;
        if (lsn != 0 && lsn < lowest)
            lowest = lsn;
    }
    return lowest;
}

/* What was written forward, or made entries unneeded, must be synced before the records that it
 * replaces may go: so the lowest position counts once all that was written when it was taken is. */
uint64_t group_log_retain_lsn(struct group_log *log, uint64_t synced_lsn)
{
    if (log->state_lsn == 0)
        return log->held_lsn; /* a new replica, nothing is written yet */
    if (log->next_lsn == 0 || log->next_synced_lsn <= synced_lsn) {
        if (log->next_lsn != 0)
            log->held_lsn = log->next_lsn;
        log->next_lsn = lowest_lsn(log);
        log->next_synced_lsn = log->written_lsn;
        if (log->next_synced_lsn <= synced_lsn)
            log->held_lsn = log->next_lsn;
    }
    return log->held_lsn;
}

/* That index, or the first entry's if it is higher. */
static uint64_t from_first(const struct group_log *log, uint64_t index)
{
    return group_log_count(log) > 0 && log->entries->first > index ? log->entries->first : index;
}

uint64_t group_log_rewrite_bytes(const struct group_log *log, uint64_t lsn, uint64_t index)
{
    for (uint64_t i = from_first(log, index); group_log_holds(log, i); i++) {
        const struct group_log_entry *entry = entry_at(log, i);
        if (entry->lsn != 0 && entry->lsn < lsn)
            return entry->bytes > GROUP_LOG_WINDOW_BYTES ? entry->bytes : GROUP_LOG_WINDOW_BYTES;
    }
    return log->state_lsn != 0 && log->state_lsn < lsn ? STATE_HEAD_BYTES + STATE_CONFIG_BYTES_MAX
                                                       : 0;
}

int group_log_rewrite(struct group_log *log, struct log_batch *batch, uint64_t lsn,
                      uint64_t *inout_index, uint64_t *inout_copied)
{
    if (log->state_lsn != 0 && log->state_lsn < lsn) {
        uint64_t vote = log->state.vote;
        if (PLANTED(hardstate_rewrite_forgets_vote))
            log->state.vote = 0;
        put_state(log, batch, 0);
        log->state.vote = vote;
    }
    for (uint64_t i = from_first(log, *inout_index); group_log_holds(log, i); i++) {
        struct group_log_entry *entry = entry_at(log, i);
        *inout_index = i;
        if (entry->lsn == 0 || entry->lsn >= lsn)
            continue;
        struct raft_entry read;
        unsigned count;
        int st = group_log_entries(log, i, group_log_last(log), GROUP_LOG_WINDOW_BYTES, &read, 1,
                                   &count);
        if (st != 0)
            return st;
        struct buffer *out = log_batch_begin(batch, LOG_ENTRY, log->group, i, read.term);
        buffer_append_u8(out, read.type | ENTRY_COPY);
        buffer_append_slice(out, read.data);
        CHECK(log_batch_end(batch) == 0);
        ++*inout_copied;
    }
    return 0;
}
