/* Drills for the session guarantees (docs/reference/guarantees.md): read your writes, monotonic
 * reads, monotonic writes and writes follow reads. They run at level one, and switch replicas
 * mid-session. */
#include <stdlib.h>
#include <string.h>

#include "base/hlc.h"
#include "base/mem.h"
#include "command/token.h"
#include "sim/cluster/drills/drills.h"

#define HEARD_MS 1000 /* a node retries an unreachable replica within this time */
#define SLOW_US  150000
#define HOUR_MS  3600000

/* Isolates the node. Then a read makes the outsider notice that, if it prefers this node. */
static void isolate_noticed(struct drill *d, unsigned node)
{
    drill_isolate(d, node);
    drill_expect(drill_connect(d, d->outsider), "GET @none", "nil");
}

/* --- a replica has missed writes at quorum --- */

static void write_new(struct drill_client *c)
{
    drill_expect(c, "SET @set new", "OK");
    drill_expect(c, "DEL @del", "1");
    drill_expect(c, "EXPIRE @ttl 5000", "1");
    drill_expect(c, "INCR @sum", "2");
    drill_expect(c, "SET @base 10", "OK");
    drill_expect(c, "SET @born new", "OK");
}

static void read_new(struct drill_client *c)
{
    drill_expect(c, "MGET @set @del @ttl @sum @base @born", "new nil old 2 10 new");
}

/* Each key is used once, as a command repairs the key that it finds stale. */
static void use_new(struct drill_client *c)
{
    static const char *const steps[][2] = {
        {"AT one GET @set", "new"}, {"AT one GET @del", "nil"},  {"AT one TTL @ttl", "[45]???"},
        {"AT one INCR @sum", "3"},  {"AT one INCR @base", "11"}, {"AT one EXPIRE @born 9000", "1"},
    };
    unsigned first = (unsigned)prng_below(&c->drill->random, ARRAY_SIZE(steps));
    for (unsigned i = 0; i < ARRAY_SIZE(steps); i++) {
        const char *const *step = steps[(first + i) % ARRAY_SIZE(steps)];
        drill_expect(c, step[0], step[1]);
    }
}

enum route_to_stale { SAME_CONNECTION, IDLE_CONNECTION, TOKEN_AT_OUTSIDER, TOKEN_AT_STALE };

/* The stale replica is cut off from the other owners, or has just been connected to them. */
static void stale_round(struct drill *d, enum route_to_stale how)
{
    drill_find_preferred(d);
    drill_heal(d);
    unsigned stale = d->owner[0];
    bool token = how >= TOKEN_AT_OUTSIDER, idles = how == IDLE_CONNECTION;
    struct drill_client *other = drill_connect(d, d->owner[1]);
    struct drill_client *c = drill_connect(d, token ? d->owner[2] : d->outsider);
    drill_expect(other, "AT all MSET @set old @del old @ttl old @sum 1 @base 1", "OK");
    isolate_noticed(d, stale);
    bool writes = drill_coin(d);
    write_new(writes ? c : other);
    if (!writes)
        read_new(c);
    drill_join(d, stale, d->outsider);
    drill_wait(d, HEARD_MS + (idles ? SHOWN_KEEP_US / 1000 : 0));
    if (how == TOKEN_AT_STALE || idles || drill_coin(d))
        net_heal(d->sim.net);
    if (token)
        c = drill_follow(c, how == TOKEN_AT_STALE ? stale : d->outsider);
    use_new(c);
    drill_heal(d);
    drill_expect(other, "AT all MGET @sum @base", "3 11");
    drill_expect(other, "AT all TTL @born", "[89]???");
}

/* A session reads what it has written or read, and its INCR and EXPIRE build on that. */
void drills_own_reads(struct drill *d)
{
    for (enum route_to_stale how = SAME_CONNECTION; how <= TOKEN_AT_STALE; how++) {
        if (how != SAME_CONNECTION)
            drill_next(d);
        stale_round(d, how);
    }
}

/* --- only one replica has the earlier write --- */

/* A write with a token wins over a write that the token's session made or read, although the first
 * replica is cut off and its clock may be ahead. */
void drills_own_writes(struct drill *d)
{
    static const struct {
        const char *first, *look, *second, *result, *wanted;
    } cases[] = {
        {"AT one SET @k first", "AT one GET @k", "AT one SET @k second", "GET @k", "second"},
        {"AT one SET @k first", "AT one GETEX @k", "AT one DEL @k", "GET @k", "nil"},
        {"AT one DEL @k", "AT one EXISTS @k", "AT one SET @k second", "GET @k", "second"},
        {"AT one SET @k first", "AT one GET @k", "AT quorum SET @k second", "GET @k", "second"},
        {"AT one EXPIRE @k 5000", "AT one TTL @k", "AT one PERSIST @k", "TTL @k", "-1"},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        if (i > 0)
            drill_next(d);
        struct drill_client *c = drill_connect(d, d->owner[0]);
        drill_expect(c, "AT all SET @k old EX 9000", "OK");
        isolate_noticed(d, d->owner[0]);
        drill_wait(d, HEARD_MS);
        drill_expect(c, cases[i].first, "[O1]*");
        if (drill_coin(d)) {
            c = drill_connect(d, d->owner[0]);
            drill_expect(c, cases[i].look, "[^-]*");
        }
        c = drill_follow(c, drill_coin(d) ? d->owner[1] : d->outsider);
        drill_expect(c, cases[i].second, "[O1]*");
        drill_heal(d);
        drill_expect(c, cases[i].result, cases[i].wanted);
    }
}

/* Like drills_own_writes(), on one connection. The client's node switches back to its preferred
 * replica, which has none of the earlier writes. The session's last write goes there and must
 * win. */
void drills_switched_writes(struct drill *d)
{
    drill_find_preferred(d);
    struct drill_client *c = drill_connect(d, d->outsider);
    struct drill_client *preferred = drill_connect(d, d->owner[0]);
    drill_cut(d, d->outsider, preferred->node);
    drill_expect(c, "AT one GET @none", "nil");
    drill_wait(d, HEARD_MS);
    drill_expect(c, "AT one SET @k 0", "OK");
    drill_join(d, d->outsider, preferred->node);
    unsigned last = 0;
    while (strcmp(drill_ask(preferred, "AT LOCAL GET @k"), "nil") == 0)
        drill_check(d, strcmp(drill_ask(c, "AT one SET @k %u", ++last), "OK") == 0 && last < 1000,
                    "the writes of a connection do not return to the preferred replica");
    drill_heal(d);
    drill_check(d, strtoul(drill_ask(c, "GET @k"), NULL, 10) == last,
                "the last write of a connection has lost against an earlier one");
}

/* A majority answers at once, and the only replica that has the write a moment later. */
void drills_slow_holder(struct drill *d)
{
    struct drill_client *c = drill_connect(d, d->owner[0]);
    drill_expect(c, "AT all SET @k old", "OK");
    for (unsigned i = 1; i < DRILL_OWNERS; i++)
        net_clog(d->sim.net, d->owner[0], d->owner[i], world_now_us(d->sim.world) + SLOW_US);
    drill_expect(c, "AT one SET @k new", "OK");
    drill_expect(drill_follow(c, d->owner[1]), "AT one GET @k", "new");
}

/* The only replica that has the write is down, so a majority answers instead. Without a majority,
 * reads with a token are refused, and other connections get the old value. */
void drills_nobody_has_it(struct drill *d)
{
    struct drill_client *c = drill_connect(d, d->owner[0]);
    drill_expect(c, "AT all SET @k 1", "OK");
    drill_isolate(d, d->owner[0]);
    drill_expect(c, "AT one SET @k 10", "OK");
    struct drill_client *token = drill_follow(c, drill_coin(d) ? d->owner[1] : d->outsider);
    struct drill_client *plain = drill_connect(d, d->outsider);
    drill_kill(d, d->owner[0]);
    drill_wait(d, DRILL_DEAD_MS);
    drill_expect(token, "AT one GET @k", "1");
    drill_cut(d, d->owner[1], d->owner[2]);
    drill_cut(d, d->outsider, d->owner[1]);
    drill_expect(plain, "AT one GET @none", "nil");
    drill_expect(plain, "AT one SET @other 1", "OK");
    drill_join(d, d->outsider, d->owner[1]);
    drill_kill(d, d->owner[2]);
    drill_wait(d, DRILL_DEAD_MS);
    drill_expect(token, "AT one GET @k", "-BEHIND *");
    drill_expect(token, "AT one INCR @k", "-BEHIND *");
    drill_expect(token, "AT one SET @blind 1", "OK");
    drill_expect(plain, "AT one GET @k", "1");
    drill_expect(plain, "AT one INCR @sum", "1");
    drill_heal(d);
    drill_expect(token, "AT one GET @k", "10");
}

/* --- forged tokens --- */

static uint64_t latest_clock_ms(struct drill *d)
{
    uint64_t latest_ms = 0;
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        if (process_wall_ms(d->sim.p[i]) > latest_ms)
            latest_ms = process_wall_ms(d->sim.p[i]);
    return latest_ms;
}

/* Connects to `node` with a forged token that contains `places` and `stamp`. */
static struct drill_client *forge_at(struct drill *d, unsigned node,
                                     const struct shown_places *places, uint64_t stamp)
{
    struct drill_client *c = drill_connect(d, node);
    const struct cluster_host *h = cluster_sim_life(&d->sim, node);
    MEM_AUTO uint64_t *index = mem_zalloc(h->node->places * sizeof(*index));
    BUFFER_AUTO struct buffer text = {0};
    index[token_stamp_place(h->node->partitions)] = stamp;
    token_write(&text, h->shard->view->cluster, index, h->node->places, places);
    const char *reply = drill_ask(c, "SESSION TOKEN %.*s", (int)text.len, (const char *)text.data);
    drill_check(d, strcmp(reply, "OK") == 0, "a well-formed token is refused");
    return c;
}

/* The token names a write that no replica has. */
static struct drill_client *forge(struct drill *d, uint64_t stamp)
{
    struct shown shown = {0};
    struct shown_places places = {0};
    shown_add(&shown, (struct dot){prng_u64(&d->random), 1});
    shown_places_merge(&places, d->place, &shown);
    struct drill_client *c = forge_at(d, drill_coin(d) ? d->owner[0] : d->outsider, &places, stamp);
    shown_places_free(&places);
    return c;
}

/* A full token omits this partition. Reads with it must still see the writes made at quorum. */
void drills_full_token(struct drill *d)
{
    struct drill_client *c = drill_connect(d, d->owner[1]);
    drill_expect(c, "AT all MSET @k old @sum 1", "OK");
    drill_isolate(d, d->owner[0]);
    drill_expect(c, "MSET @k new @sum 10", "OK");
    c = forge_at(d, d->owner[0], &(struct shown_places){.more = true}, 0);
    net_heal(d->sim.net);
    drill_expect(c, "AT one GET @k", "new");
    drill_expect(c, "AT one INCR @sum", "11");
}

/* A stamp in a token delays or refuses the writes of its own connection, and moves no clock. A
 * token without a stamp, as older builds gave out, is valid. */
void drills_forged_token(struct drill *d)
{
    drill_expect(forge(d, 0), "AT one SET @k 1", "OK");
    drill_expect(forge(d, hlc_stamp(latest_clock_ms(d) + 1000, 0)), "AT one SET @k 2", "OK");
    for (unsigned i = 1; i <= DRILL_NODES; i++) {
        uint64_t last = cluster_sim_life(&d->sim, i)->shard->quorum_clock.last;
        drill_check(d, hlc_wall_ms(last) <= latest_clock_ms(d) + SIM_CLOCK_SKEW_MS,
                    "a token has moved a node's stamps into the future");
    }
    uint64_t far = drill_coin(d) ? UINT64_MAX : hlc_stamp(latest_clock_ms(d) + HOUR_MS, 0);
    drill_expect(forge(d, far), "AT one SET @k 3", "-BEHIND *");
    drill_expect(drill_connect(d, d->outsider), "GET @k", "2");
    drill_expect(drill_connect(d, d->outsider), "AT one SET @k 4", "OK");
}

/* AT LOCAL shows what one replica has. Only a token or MAXSTALE keeps it from showing old values.
 */
void drills_local_reads(struct drill *d)
{
    struct drill_client *c = drill_connect(d, d->owner[0]), *plain = drill_connect(d, d->owner[1]);
    drill_expect(c, "AT all SET @k old", "OK");
    drill_await(plain, "AT LOCAL MAXSTALE 500 GET @k", "old");
    drill_isolate(d, d->owner[1]);
    drill_expect(c, "SET @k new", "OK");
    drill_wait(d, 600);
    drill_expect(plain, "AT LOCAL GET @k", "old");
    drill_expect(plain, "AT LOCAL MAXSTALE 500 GET @k", "-STALE *");
    struct drill_client *token = drill_follow(c, d->owner[1]);
    drill_expect(token, "AT LOCAL GET @k", "-BEHIND *");
    net_heal(d->sim.net);
    drill_await(token, "AT LOCAL GET @k", "new");
}
