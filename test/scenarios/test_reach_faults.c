/* Commands through the groups of a cluster while nodes die, pause and lose each other: nothing that
 * was answered is lost, done twice, or unread. */
#include "base/prng.h"
#include "reach_rig.h"

#define LOAD_KEYS    8
#define LOAD_CLIENTS 8
#define LOAD_VALUES  20000

enum load_kind { LOAD_INCR, LOAD_GET, LOAD_EXEC, LOAD_KINDS };

struct load_client {
    struct client *client; /* NULL: its node is down */
    enum load_kind kind;
    unsigned key;
    uint64_t floor; /* answered before it began */
    bool busy;
};

struct load {
    struct load_client clients[LOAD_CLIENTS];
    uint64_t acked[LOAD_KEYS], maybe[LOAD_KEYS], highest[LOAD_KEYS];
    bool seen[LOAD_KEYS][LOAD_VALUES];
    uint64_t done, uncertain, refused, reads;
    struct prng prng;
};

static struct load load;

static void load_ask(struct load_client *l)
{
    char line[128];
    l->kind = (enum load_kind)prng_below(&load.prng, LOAD_KINDS);
    l->key = (unsigned)prng_below(&load.prng, LOAD_KEYS);
    l->floor = load.highest[l->key];
    l->busy = true;
    if (l->kind == LOAD_INCR)
        snprintf(line, sizeof(line), "INCR n%u\r\n", l->key);
    else if (l->kind == LOAD_GET)
        snprintf(line, sizeof(line), "GET n%u\r\n", l->key);
    else
        snprintf(line, sizeof(line), "MULTI\r\nINCR n%u\r\nSET {n%u}x 1\r\nEXEC\r\n", l->key,
                 l->key);
    buffer_clear(&l->client->out);
    client_send(l->client, line, strlen(line));
}

static void load_written(struct load_client *l, uint64_t value)
{
    if (value == 0 || value >= LOAD_VALUES || load.seen[l->key][value])
        fail_msg("n%u: %" PRIu64 " was answered twice", l->key, value);
    if (value <= l->floor)
        fail_msg("n%u: %" PRIu64 " after %" PRIu64, l->key, value, l->floor);
    load.seen[l->key][value] = true;
    load.acked[l->key]++;
    load.done++;
    if (value > load.highest[l->key])
        load.highest[l->key] = value;
}

static void load_lost(struct load_client *l)
{
    if (l->kind != LOAD_GET)
        load.maybe[l->key]++;
    l->busy = false;
}

/* What came back; false: not all of it yet. */
static bool load_answer(struct load_client *l)
{
    struct buffer *out = &l->client->out;
    if (l->client->runnable)
        return false; /* reads nothing before */
    char text[512];
    size_t len = out->len < sizeof(text) - 1 ? out->len : sizeof(text) - 1;
    if (len == 0)
        return false;
    memcpy(text, out->data, len);
    text[len] = '\0';
    const char *at = text;
    if (l->kind == LOAD_EXEC) {
        at = strstr(text, "+QUEUED\r\n+QUEUED\r\n");
        if (at == NULL)
            return false;
        at += 18;
    }
    if (strchr(at, '\n') == NULL)
        return false;
    if (at[0] == '-') {
        if (strncmp(at, "-UNCERTAIN", 10) == 0) {
            load.uncertain++;
            load_lost(l);
        } else if (strncmp(at, "-CLUSTERDOWN", 12) != 0 && strncmp(at, "-TRYAGAIN", 9) != 0) {
            fail_msg("%s", text);
        }
        load.refused++;
        l->busy = false;
        return true;
    }
    if (l->kind == LOAD_GET) {
        const char *digits = strchr(at, '\n') + 1;
        uint64_t value = at[1] == '-' ? 0 : strtoull(digits, NULL, 10);
        if (at[1] != '-' && strchr(digits, '\n') == NULL)
            return false;
        if (value < l->floor)
            fail_msg("n%u: read %" PRIu64 " after %" PRIu64, l->key, value, l->floor);
        load.reads++;
    } else {
        if (l->kind == LOAD_EXEC && strstr(at, "+OK\r\n") == NULL)
            return false;
        load_written(l, strtoull(strchr(at, ':') + 1, NULL, 10));
    }
    l->busy = false;
    return true;
}

static void load_run(struct rig *r, uint64_t us)
{
    for (uint64_t end_us = world_now_us(r->world) + us; world_now_us(r->world) < end_us;) {
        for (unsigned i = 0; i < LOAD_CLIENTS; i++) {
            struct load_client *l = &load.clients[i];
            unsigned node = i % r->count + 1;
            if (l->client != NULL && l->client->session == NULL) { /* its node died */
                if (l->busy)
                    load_lost(l);
                buffer_free(&l->client->out);
                free(l->client);
                l->client = NULL;
            }
            if (l->client == NULL && process_state(r->p[node]) == PROCESS_UP &&
                !host_of(r, node)->on.node->loading)
                l->client = client_connect(r, node);
            if (l->client != NULL && (!l->busy || load_answer(l)))
                load_ask(l);
        }
        rig_run(r, 1000);
    }
}

static void load_end(struct rig *r)
{
    rig_heal(r);
    for (unsigned n = 0; n < 12000; n++) { /* those under way come to their ends */
        bool busy = false;
        for (unsigned i = 0; i < LOAD_CLIENTS; i++) {
            struct load_client *l = &load.clients[i];
            if (l->client != NULL && l->client->session == NULL && l->busy)
                load_lost(l);
            busy |= l->busy && !load_answer(l);
        }
        if (!busy && n > 3000)
            break;
        rig_run(r, 1000);
    }
    struct client *c = client_connect(r, 1);
    for (unsigned k = 0; k < LOAD_KEYS; k++) {
        char line[32];
        snprintf(line, sizeof(line), "INCR n%u", k);
        struct slice got = client_ask(c, line, 3);
        uint64_t value = strtoull((const char *)got.data + 1, NULL, 10) - 1;
        if (value < load.acked[k] || value > load.acked[k] + load.maybe[k])
            fail_msg("n%u is %" PRIu64 ", answered %" PRIu64 ", perhaps %" PRIu64, k, value,
                     load.acked[k], load.maybe[k]);
    }
    client_free(c);
    for (unsigned i = 0; i < LOAD_CLIENTS; i++) {
        struct client *old = load.clients[i].client;
        if (old != NULL && old->session != NULL)
            client_free(old);
        else if (old != NULL)
            buffer_free(&old->out), free(old);
    }
}

static void test_faults(void **state)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        memset(&load, 0, sizeof(load));
        load.prng = prng_make(seed);
        rig.often_flush = seed % 2 == 0;
        rig.small_cache = seed % 3 == 0;
        rig_start(&rig, seed, 4, 3);
        struct net_rates rates = {.delay_min_us = 100,
                                  .delay_mean_us = 500,
                                  .loss_permille = 2,
                                  .double_permille = 20,
                                  .reorder_permille = 20};
        net_set_rates(rig.net, &rates);
        rig_leaders(&rig);
        for (unsigned n = 0; n < 12; n++) {
            load_run(&rig, 1500000);
            rig_fault(&rig, &load.prng, 5);
        }
        load_end(&rig);
        print_message("seed %" PRIu64 ": %" PRIu64 " writes, %" PRIu64 " reads, %" PRIu64
                      " refused, %" PRIu64 " uncertain\n",
                      seed, load.done, load.reads, load.refused, load.uncertain);
        assert_true(load.done > 1000 && load.reads > 500);
        rig_end(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_faults),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
