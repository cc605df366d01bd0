/* How commands change a record: see version.h. */
#include "base/hlc.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"
#include "replica/parts.h"
#include "replica/siblings.h"
#include "replica/version.h"

void version_edit_begin(struct version_edit *e, const struct record *held,
                        struct version_base write, uint64_t now_ms, struct buffer *scratch)
{
    uint64_t write_ms = hlc_wall_ms(write.stamp);
    *e = (struct version_edit){
        .record = held != NULL ? *held : (struct record){.flags = RECORD_TOMBSTONE},
        .present = held != NULL,
        .now_ms = now_ms < write_ms ? now_ms : write_ms,
        .write = write,
        .scratch = scratch,
    };
}

bool version_edit_live(const struct version_edit *e)
{
    return e->present && record_live(&e->record, e->now_ms);
}

/* Gives the record this write's dot and stamp. */
static void changed(struct version_edit *e)
{
    e->record.stamp = e->write.stamp;
    e->record.actor = e->write.actor;
    e->record.counter = e->write.counter;
    e->present = true;
    e->changed = true;
}

static void set_expiry(struct record *r, uint64_t expire_ms)
{
    r->expire_ms = expire_ms;
    r->flags = (uint8_t)(expire_ms != 0 ? r->flags | RECORD_EXPIRES : r->flags & ~RECORD_EXPIRES);
}

void version_edit_set(struct version_edit *e, struct slice value, uint64_t expire_ms)
{
    if (expire_ms != 0 && expire_ms <= e->now_ms) {
        version_edit_delete(e);
        return;
    }
    e->record = (struct record){.value = value};
    set_expiry(&e->record, expire_ms);
    changed(e);
}

void version_edit_delete(struct version_edit *e)
{
    e->record = (struct record){.flags = RECORD_TOMBSTONE};
    changed(e);
}

/* Whether this write made the base. No other replica has it yet, so it can be changed in place. */
static bool base_is_new(const struct version_edit *e)
{
    return e->changed && version_plain(&e->record);
}

/* --- INCR --- */

/* Loads the parts that an INCR adds to. An expired record counts as its equivalent DEL. */
static int begin_sum(const struct version_edit *e, struct parts *p)
{
    if (!version_edit_live(e)) {
        *p = (struct parts){.deleted = true, .sums = mem_alloc(sizeof(*p->sums))};
        if (e->present)
            p->base = e->record.flags & RECORD_TOMBSTONE ? version_base(&e->record)
                                                         : version_expired(&e->record);
        return 0;
    }
    parts_read(&e->record, p);
    if (p->count > 0 || number_parse_i64(e->record.value, &p->number) == 0)
        return 0;
    return ST_INVALID;
}

static int add_sum(struct parts *p, const struct version_base *write, int64_t by)
{
    unsigned i = 0;
    while (i < p->count && p->sums[i].dot.actor < write->actor)
        i++;
    struct parts_sum *s = &p->sums[i];
    if (i == p->count || s->dot.actor != write->actor) {
        if (p->count >= VERSION_PARTS_MAX)
            return ST_LIMIT;
        memmove(s + 1, s, (p->count - i) * sizeof(*s));
        *s = (struct parts_sum){0};
        p->count++;
    }
    s->dot = (struct dot){write->actor, write->counter};
    return __builtin_add_overflow(s->sum, by, &s->sum) ? ST_RANGE : 0;
}

static int add_to_new_base(struct version_edit *e, int64_t by, int64_t *ret_total)
{
    int64_t number = 0;
    struct record *r = &e->record;
    if (!(r->flags & RECORD_TOMBSTONE) && number_parse_i64(r->value, &number) != 0)
        return ST_INVALID;
    if (__builtin_add_overflow(number, by, &number))
        return ST_RANGE;
    char *text = (char *)buffer_reserve(e->scratch, NUMBER_TEXT_MAX);
    r->value = slice_make(text, number_format_i64(text, number));
    r->flags &= (uint8_t)~RECORD_TOMBSTONE;
    e->scratch->len += r->value.len;
    *ret_total = number;
    return 0;
}

int version_edit_add(struct version_edit *e, int64_t by, int64_t *ret_total)
{
    if (siblings_record(&e->record))
        return ST_INVALID;
    if (base_is_new(e))
        return add_to_new_base(e, by, ret_total);
    PARTS_AUTO struct parts p = {0};
    int st = begin_sum(e, &p);
    if (st == 0)
        st = add_sum(&p, &e->write, by);
    if (st != 0)
        return st;
    /* A merged total can exceed 64 bits. Additions towards the valid range are allowed. */
    int beyond;
    int64_t total = parts_total(&p, &beyond);
    if ((beyond > 0 && by > 0) || (beyond < 0 && by < 0))
        return ST_RANGE;
    if (!version_edit_live(e))
        e->record = (struct record){0};
    changed(e);
    parts_write(&p, &e->record, e->scratch);
    *ret_total = total;
    return 0;
}

/* --- EXPIRE --- */

static int expire(struct version_edit *e, uint64_t expire_ms, bool by_default)
{
    if (!version_edit_live(e) || siblings_record(&e->record))
        return ST_NOTFOUND;
    if (expire_ms != 0 && expire_ms <= e->now_ms) {
        version_edit_delete(e);
        return 0;
    }
    bool plain = base_is_new(e);
    PARTS_AUTO struct parts p = {0};
    if (!plain)
        parts_read(&e->record, &p);
    set_expiry(&e->record, expire_ms);
    changed(e);
    if (!plain) {
        p.expiry = e->write;
        if (by_default)
            p.expiry.stamp = p.base.stamp + 1; /* so that any explicit expiry wins */
        parts_write(&p, &e->record, e->scratch);
    }
    return 0;
}

int version_edit_expire(struct version_edit *e, uint64_t expire_ms)
{
    return expire(e, expire_ms, false);
}

int version_edit_expire_default(struct version_edit *e, uint64_t expire_ms)
{
    return expire(e, expire_ms, true);
}
