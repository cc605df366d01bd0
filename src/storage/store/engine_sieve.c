/* A row's state in a sieve:
 *
 *   UNKNOWN ─▶ QUEUED ─▶ READING ─▶ HAS or LACKS       a put leads back to UNKNOWN from each
 *
 * A row is queued only while the table does not have it, so the tier has its newest version. What a
 * read thread found counts only if the row is still READING. */
#include "store/engine_sieve.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"
#include "store/engine_private.h"

#define NUMBER_BYTES  8
#define BLOCK_ROWS    64
#define BATCH_ROWS    1024       /* that a read thread examines before other work has its turn, */
#define BATCH_BYTES   (4u << 20) /* or this many bytes */
#define ROW_BYTES     6          /* a sieve's memory for each row: its state, and the queue */
#define CACHE_PART    4
#define SIEVES_MAX    256 /* each put of a tree node visits them all */
#define IDLE_MS       60000
#define IDLE_SHORT_MS 200  /* when another search needs the memory, */
#define IDLE_FETCH_MS 5000 /* and a command may be waiting for rows */

enum row_state { UNKNOWN, QUEUED, READING, HAS, LACKS };

struct sieve {
    struct list_node link; /* in e->sieves, the least recently used first */
    struct engine *engine;
    uint32_t keyspace;
    uint16_t partition;
    struct buffer prefix, sought;
    bool (*has)(struct slice row, struct slice sought);
    struct map64 *blocks; /* by number / BLOCK_ROWS: a byte of enum row_state for each row */
    struct buffer queue;  /* numbers, as u64 */
    size_t queue_at;
    struct list_head waits;
    uint64_t ticket, used_ms;
    uint64_t memory_bytes, bytes; /* bytes: as counted in e->sieve_bytes */
    uint64_t begun_ms, ended_ms;  /* of its last round */

    bool running; /* a read thread has the rest */
    struct work work;
    uint32_t generation;
    unsigned count, examined;
    uint64_t numbers[BATCH_ROWS];
    bool lacks[BATCH_ROWS];
};

static struct sieve *sieve_of(struct list_node *node)
{
    return list_entry(node, struct sieve, link);
}

static uint64_t number_of(const struct key *key)
{
    return bytes_get_be64(key->bytes.data + key->bytes.len - NUMBER_BYTES);
}

static bool covers(const struct sieve *s, const struct key *key)
{
    return key->keyspace == s->keyspace && key->partition == s->partition &&
           key->bytes.len == s->prefix.len + NUMBER_BYTES &&
           memcmp(key->bytes.data, s->prefix.data, s->prefix.len) == 0;
}

static uint8_t *state_of(struct sieve *s, uint64_t number)
{
    uint8_t *block = map64_get(s->blocks, number / BLOCK_ROWS);
    if (block == NULL) {
        block = mem_zalloc(BLOCK_ROWS);
        map64_put(s->blocks, number / BLOCK_ROWS, block);
    }
    return &block[number % BLOCK_ROWS];
}

/* --- reading --- */

static int compare_numbers(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static struct slice row_key(const struct sieve *s, uint64_t number, struct buffer *out)
{
    uint8_t bytes[NUMBER_BYTES];
    bytes_put_be64(bytes, number);
    buffer_clear(out);
    row_key_encode(out, s->partition, s->generation, s->keyspace, buffer_slice(&s->prefix));
    buffer_append(out, bytes, sizeof(bytes));
    return buffer_slice(out);
}

/* Neighbouring leaves mostly have consecutive numbers, so an iterator seldom has to seek. */
static void batch_run(struct work *work)
{
    struct sieve *s = container_of(work, struct sieve, work);
    struct tier *tier = s->engine->tier;
    BUFFER_AUTO struct buffer name = {0}, end = {0};
    struct tier_iter *it = NULL;
    bool in_step = false;
    int st = tier->ops->iter(tier, NULL, row_key(s, s->numbers[0], &name),
                             row_key(s, s->numbers[s->count - 1] + 1, &end), TIER_ITER_ONCE, &it);
    s->examined = 0;
    for (uint64_t bytes = 0; s->examined < s->count && bytes < BATCH_BYTES; s->examined++) {
        const unsigned i = s->examined;
        struct slice wanted = row_key(s, s->numbers[i], &name), row = {0}, value = {0};
        struct record record;
        if (st == 0 && !(in_step && s->numbers[i] == s->numbers[i - 1] + 1))
            st = tier->ops->iter_seek(it, wanted);
        if (st == 0)
            st = tier->ops->iter_next(it, &row, &value);
        in_step = st == 0 && slice_equal(row, wanted);
        s->lacks[i] = in_step && record_decode(value, &record) == 0 &&
                      !(record.flags & RECORD_TOMBSTONE) &&
                      !s->has(record.value, buffer_slice(&s->sought));
        bytes += value.len;
    }
    if (it != NULL)
        tier->ops->iter_close(it);
}

/* Returns false if the queue is empty. */
static bool batch_begin(struct sieve *s)
{
    for (s->count = 0; s->count < BATCH_ROWS && s->queue_at < s->queue.len;
         s->queue_at += NUMBER_BYTES) {
        uint64_t number = bytes_get_u64(s->queue.data + s->queue_at);
        uint8_t *state = state_of(s, number);
        if (*state == QUEUED) {
            *state = READING;
            s->numbers[s->count++] = number;
        }
    }
    if (s->count == 0) {
        buffer_free(&s->queue);
        s->queue_at = 0;
        return false;
    }
    qsort(s->numbers, s->count, sizeof(s->numbers[0]), compare_numbers);
    s->generation = engine_part(s->engine, s->partition)->pub.generation;
    s->running = true;
    engine_submit(s->engine, &s->work);
    return true;
}

static void batch_finished(struct work *work)
{
    struct sieve *s = container_of(work, struct sieve, work);
    struct list_head waits;
    s->engine->works--;
    s->engine->counted.tier_reads_background += s->examined;
    s->running = false;
    s->used_ms = s->ended_ms = s->engine->now_ms;
    for (unsigned i = s->count; i-- > 0;) {
        uint8_t *state = state_of(s, s->numbers[i]);
        if (*state != READING)
            continue;
        *state = i >= s->examined ? QUEUED : s->lacks[i] ? LACKS : HAS;
        if (*state == QUEUED) {
            s->queue_at -= NUMBER_BYTES;
            bytes_put_u64(s->queue.data + s->queue_at, s->numbers[i]);
        }
    }
    if (list_empty(&s->waits) || batch_begin(s))
        return;
    list_init(&waits);
    list_splice_back(&waits, &s->waits);
    for (struct list_node *node; (node = list_pop_front(&waits)) != NULL;) {
        struct engine_wait *wait = list_entry(node, struct engine_wait, link);
        wait->done(wait, 0);
    }
}

static struct sieve *sieve_of_ticket(struct engine *e, const struct key *ticket)
{
    list_foreach (node, &e->sieves)
        if (sieve_of(node)->ticket == bytes_get_u64(ticket->bytes.data))
            return sieve_of(node);
    return NULL;
}

bool engine_sieve_begin(struct engine *e, const struct key *ticket)
{
    struct sieve *s = sieve_of_ticket(e, ticket);
    if (s == NULL || s->running)
        return s != NULL;
    if (!batch_begin(s))
        return false;
    s->begun_ms = e->now_ms;
    return true;
}

void engine_sieve_wait(struct engine *e, const struct key *ticket, struct engine_wait *wait)
{
    struct sieve *s = sieve_of_ticket(e, ticket);
    CHECK(s != NULL && s->running);
    list_push_back(&s->waits, &wait->link);
}

/* --- life --- */

static void forget_all(struct sieve *s)
{
    uint64_t index;
    void *block;
    for (size_t at = 0; map64_next(s->blocks, &at, &index, &block);)
        memset(block, UNKNOWN, BLOCK_ROWS);
}

static void sieve_free(struct sieve *s)
{
    uint64_t index;
    void *block;
    CHECK(!s->running);
    for (size_t at = 0; map64_next(s->blocks, &at, &index, &block);)
        free(block);
    map64_free(s->blocks);
    s->engine->sieve_bytes -= s->bytes;
    list_remove(&s->link);
    buffer_free(&s->prefix);
    buffer_free(&s->sought);
    buffer_free(&s->queue);
    free(s);
}

/* A command that waits for one sieve still needs the others that its last run has used. So sieves
 * age only up to the start of the oldest round that is under way, or has just ended. */
static void free_unused(struct engine *e, uint64_t idle_ms)
{
    uint64_t until_ms = e->now_ms;
    list_foreach (node, &e->sieves) {
        const struct sieve *s = sieve_of(node);
        if ((s->running || e->now_ms - s->ended_ms < idle_ms) && s->begun_ms < until_ms)
            until_ms = s->begun_ms;
    }
    list_foreach_safe (node, spare, &e->sieves)
        if (!sieve_of(node)->running && sieve_of(node)->used_ms + idle_ms <= until_ms)
            sieve_free(sieve_of(node));
}

void engine_sieves_turn(struct engine *e)
{
    free_unused(e, IDLE_MS);
}

void engine_sieves_done(struct engine *e)
{
    free_unused(e, 0);
}

void engine_sieves_put(struct engine *e, const struct key *key)
{
    if (!row_keyspace_is_nodes(key->keyspace))
        return;
    list_foreach (node, &e->sieves) {
        struct sieve *s = sieve_of(node);
        uint8_t *block = covers(s, key) ? map64_get(s->blocks, number_of(key) / BLOCK_ROWS) : NULL;
        if (block != NULL)
            block[number_of(key) % BLOCK_ROWS] = UNKNOWN;
    }
}

void engine_sieves_forget(struct engine *e, uint16_t partition)
{
    list_foreach (node, &e->sieves)
        if (sieve_of(node)->partition == partition)
            forget_all(sieve_of(node));
}

static struct sieve *sieve_find(struct engine *e, const struct sieve_search *search,
                                const struct key *key)
{
    list_foreach (node, &e->sieves) {
        struct sieve *s = sieve_of(node);
        if (covers(s, key) && s->has == search->has &&
            slice_equal(buffer_slice(&s->sought), search->sought)) {
            s->used_ms = e->now_ms;
            list_remove(node);
            list_push_back(&e->sieves, node);
            return s;
        }
    }
    return NULL;
}

/* Returns NULL if there is room for another sieve, else the one to wait for. */
static struct sieve *make_room(struct engine *e, uint64_t bytes_max)
{
    struct sieve *reading = NULL;
    uint64_t bytes = 0;
    list_foreach (node, &e->sieves) {
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed sieve has left the list */
        struct sieve *s = sieve_of(node);
        bytes += s->memory_bytes;
        reading = s->running ? s : reading;
    }
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed sieve has left the list */
    list_foreach_safe (node, spare, &e->sieves) {
        if (bytes < bytes_max || reading != NULL)
            break;
        bytes -= sieve_of(node)->memory_bytes;
        sieve_free(sieve_of(node));
    }
    return bytes < bytes_max ? NULL : reading;
}

/* Returns NULL if the search has to wait, and then sets its ticket. */
static struct sieve *sieve_create(struct engine *e, struct sieve_search *search,
                                  const struct key *key)
{
    uint64_t bytes_max = e->options.cache_bytes / CACHE_PART;
    uint64_t memory_bytes = sizeof(struct sieve) + search->sought.len + search->rows * ROW_BYTES;
    uint64_t bytes = memory_bytes > bytes_max / SIEVES_MAX ? memory_bytes : bytes_max / SIEVES_MAX;
    if (e->sieve_bytes + bytes > bytes_max || e->sieve_bytes >= search->bytes_max)
        free_unused(e, e->fetches_open > 0 ? IDLE_FETCH_MS : IDLE_SHORT_MS);
    const struct sieve *awaited = make_room(e, search->bytes_max);
    if (awaited != NULL) {
        search->lacks_room = true;
        bytes_put_u64(search->ticket, awaited->ticket);
        return NULL;
    }
    struct sieve *s = mem_zalloc(sizeof(*s));
    s->engine = e;
    s->keyspace = key->keyspace;
    s->partition = key->partition;
    buffer_append(&s->prefix, key->bytes.data, key->bytes.len - NUMBER_BYTES);
    buffer_append_slice(&s->sought, search->sought);
    s->has = search->has;
    s->blocks = map64_create(e->options.hash_seed);
    s->used_ms = s->begun_ms = s->ended_ms = e->now_ms;
    s->memory_bytes = memory_bytes;
    s->bytes = bytes;
    s->work = (struct work){.run = batch_run, .done = batch_finished, .klass = WORK_SCAN};
    list_init(&s->waits);
    list_push_back(&e->sieves, &s->link);
    e->sieve_bytes += bytes;
    return s;
}

/* --- a run --- */

uint64_t engine_sieve_cache_bytes(const struct engine *e)
{
    return e->tier != NULL ? e->options.cache_bytes : UINT64_MAX;
}

int engine_sieve(struct engine *e, struct sieve_search *search, const struct key *key,
                 unsigned *tier_reads)
{
    struct record record;
    CHECK(key->bytes.len > NUMBER_BYTES);
    if (!search->looked)
        search->sieve = sieve_find(e, search, key);
    search->looked = true;
    struct sieve *s = search->sieve;
    uint8_t *state = s != NULL ? state_of(s, number_of(key)) : NULL;
    if (state != NULL && *state >= HAS)
        return *state == HAS ? 0 : ST_NOTFOUND;
    int st = tier_reads != NULL ? engine_look_bounded(e, key, tier_reads, &record)
                                : engine_peek(e, key, &record);
    if (st != ST_COLD) {
        bool has = st != 0 || (record.flags & RECORD_TOMBSTONE) ||
                   search->has(record.value, search->sought);
        if (state != NULL)
            *state = has ? HAS : LACKS;
        return has ? 0 : ST_NOTFOUND;
    }
    if (s == NULL && !search->lacks_room)
        s = search->sieve = sieve_create(e, search, key);
    if (s == NULL)
        return ST_COLD;
    state = state_of(s, number_of(key));
    if (*state == UNKNOWN) {
        *state = QUEUED;
        if (s->queue.len == 0)
            s->ticket = ++e->sieve_tickets;
        buffer_append_u64(&s->queue, number_of(key));
    }
    bytes_put_u64(search->ticket, s->ticket);
    return ST_COLD;
}
