#include "command/scan/scan_cursors.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/front_state.h"

#define CURSOR_BITS 53
#define CHECK_BITS  9
#define CHECK_MASK  ((1u << CHECK_BITS) - 1)
#define DB_BITS     6
#define KEY_SEED    0x5ca4
#define CHECK_SEED  0x5ca5

struct kept {
    uint64_t cursor; /* 0: none */
    struct buffer key;
};

struct scan_cursors {
    atomic_flag lock; /* held for a copy of a key */
    struct kept of_clients[SCAN_CURSORS_KEPT], of_scripts[SCAN_CURSORS_KEPT];
    struct kept of_dead[SCAN_CURSORS_KEPT];
};

/* --- numbers --- */

static unsigned partition_bits(unsigned partitions)
{
    return (unsigned)__builtin_ctz(partitions);
}

static uint64_t check_of(uint64_t number)
{
    return hash_murmur3(CHECK_SEED, &number, sizeof(number)) >> (64 - CHECK_BITS);
}

uint64_t scan_key_hash(unsigned partitions, struct slice key)
{
    unsigned bits = CURSOR_BITS - CHECK_BITS - DB_BITS - partition_bits(partitions);
    uint64_t hash = hash_murmur3(KEY_SEED, key.data, key.len) >> (64 - bits);
    return hash == 0 ? 1 : hash;
}

uint64_t scan_cursor_write(unsigned partitions, const struct scan_position *p)
{
    partitions = p->home ? 1 : partitions;
    CHECK(p->db < 1u << DB_BITS && p->partition < partitions);
    CHECK(p->partition != 0 || p->key_hash != 0);
    uint64_t number = p->key_hash << partition_bits(partitions) | p->partition;
    number = number << DB_BITS | p->db;
    return number << CHECK_BITS | (check_of(number) ^ (p->home ? CHECK_MASK : 0));
}

uint64_t scan_cursor_of_home(unsigned db, struct slice key)
{
    const struct scan_position p = {.db = db, .key_hash = scan_key_hash(1, key), .home = true};
    return scan_cursor_write(1, &p);
}

int scan_cursor_read(unsigned partitions, uint64_t cursor, struct scan_position *ret_position)
{
    uint64_t number = cursor >> CHECK_BITS;
    uint64_t flipped = (cursor & CHECK_MASK) ^ check_of(number);
    bool home = flipped == CHECK_MASK && number >> DB_BITS != 0;
    if (cursor >> CURSOR_BITS != 0 || (flipped != 0 && !home))
        return ST_NOTFOUND;
    partitions = home ? 1 : partitions;
    ret_position->home = home;
    ret_position->db = number & ((1u << DB_BITS) - 1);
    number >>= DB_BITS;
    ret_position->partition = (unsigned)number & (partitions - 1);
    ret_position->key_hash = number >> partition_bits(partitions);
    return 0;
}

/* --- keys behind them --- */

struct scan_cursors *scan_cursors_create(void)
{
    struct scan_cursors *t = mem_zalloc(sizeof(*t));
    atomic_flag_clear(&t->lock);
    return t;
}

void scan_cursors_destroy(struct scan_cursors *t)
{
    for (unsigned i = 0; t != NULL && i < SCAN_CURSORS_KEPT; i++) {
        buffer_free(&t->of_clients[i].key);
        buffer_free(&t->of_scripts[i].key);
        buffer_free(&t->of_dead[i].key);
    }
    free(t);
}

/* The node's table hangs at the front of shard 0. Whichever thread comes first makes it. */
struct scan_cursors *scan_cursors_of(struct front *f)
{
    struct scan_cursors **at = &f->group->fronts[0]->scans;
    struct scan_cursors *t = __atomic_load_n(at, __ATOMIC_ACQUIRE);
    if (t != NULL)
        return t;
    struct scan_cursors *fresh = scan_cursors_create();
    if (__atomic_compare_exchange_n(at, &t, fresh, false, __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE))
        return fresh;
    scan_cursors_destroy(fresh);
    return t;
}

static struct kept *lock_place(struct scan_cursors *t, struct kept *places, uint64_t cursor)
{
    while (atomic_flag_test_and_set_explicit(&t->lock, memory_order_acquire))
        ;
    return &places[hash_murmur3(0, &cursor, sizeof(cursor)) % SCAN_CURSORS_KEPT];
}

static void unlock(struct scan_cursors *t)
{
    atomic_flag_clear_explicit(&t->lock, memory_order_release);
}

static void keep(struct scan_cursors *t, struct kept *places, uint64_t cursor, struct slice key)
{
    if (key.len > SCAN_CURSORS_KEY_BYTES)
        return;
    struct kept *kept = lock_place(t, places, cursor);
    kept->cursor = cursor;
    buffer_clear(&kept->key);
    buffer_append_slice(&kept->key, key);
    unlock(t);
}

void scan_cursors_keep(struct scan_cursors *t, uint64_t cursor, struct slice key)
{
    keep(t, t->of_clients, cursor, key);
}

void scan_cursors_keep_for_script(struct scan_cursors *t, uint64_t cursor, struct slice key)
{
    keep(t, t->of_scripts, cursor, key);
}

void scan_cursors_keep_dead(struct scan_cursors *t, uint64_t cursor, struct slice key)
{
    keep(t, t->of_dead, cursor, key);
}

static bool find(struct scan_cursors *t, struct kept *places, uint64_t cursor, struct buffer *key)
{
    const struct kept *kept = lock_place(t, places, cursor);
    bool found = kept->cursor == cursor;
    if (found)
        buffer_append_slice(key, buffer_slice(&kept->key));
    unlock(t);
    return found;
}

bool scan_cursors_find(struct scan_cursors *t, uint64_t cursor, struct buffer *key)
{
    return find(t, t->of_clients, cursor, key) || find(t, t->of_scripts, cursor, key) ||
           find(t, t->of_dead, cursor, key);
}
