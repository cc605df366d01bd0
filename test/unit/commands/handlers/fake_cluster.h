/* A cluster for tests of the command layer: a state driven by the cluster log's own commands, a
 * view of it on each shard of a fake node, and a cluster log of which the test says how it answers.
 * Defines what src/commands/command calls of cluster/driver/cluster.h, so the real one is not
 * linked. */
#pragma once

#include <stdio.h>

#include "cluster/driver/cluster.h"
#include "cluster/driver/cluster_rebuild_log.h"
#include "cluster/driver/cluster_spread.h"
#include "cluster/state/cluster_next.h"
#include "handlers/fake_fixture.h"
#include "wire/version.h"

#define FAKE_SELF     UINT64_C(0x1111000000000001)
#define FAKE_CLUSTER  UINT64_C(0xc1)
#define FAKE_MEMBERS  16
#define FAKE_REPLICAS 3

static struct fake_log {
    int answer;    /* what proposals end with; 0: the state obeys or refuses */
    bool holds;    /* proposals wait for fake_log_answer() */
    bool unseen;   /* the view stays as it was */
    bool undriven; /* partitions of new layers stay without owners */
    unsigned proposed;
    struct cluster_proposal *waiting;
    struct buffer command;
    uint64_t spread_epoch; /* which the others have */
    char sought[128];
    unsigned founded, given_up;
} fake_log;

static struct cluster_state *fake_state; /* what is agreed on */
static enum cluster_reach fake_reach[FAKE_MEMBERS];

/* The id of the n-th member, from 0: this node is the first. */
static inline uint64_t fake_member(unsigned n)
{
    return FAKE_SELF + n * UINT64_C(0x1111000000000000);
}

static inline struct cluster_result fake_apply(const struct cluster_command *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_result result;
    cluster_command_encode(&bytes, c);
    cluster_state_apply(fake_state, buffer_slice(&bytes), &result);
    return result;
}

/* The state as it is now becomes the view of all shards. */
static inline void fake_publish(void)
{
    for (unsigned i = 0; i < node->count; i++) {
        struct cluster_view *view = mem_zalloc(sizeof(*view));
        BUFFER_AUTO struct buffer bytes = {0};
        struct cluster_state *copy;
        cluster_state_encode(&bytes, fake_state);
        assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &copy), 0);
        view->refs = 1;
        view->self = FAKE_SELF;
        view->cluster = FAKE_CLUSTER;
        view->grouped = true;
        view->log_leader = fake_member(1);
        view->clock_ok = true;
        view->state = copy;
        view->peers = mem_zalloc(FAKE_MEMBERS * sizeof(view->peers[0]));
        for (unsigned m = 1; m < FAKE_MEMBERS; m++) {
            view->peers[view->peer_count++] = (struct cluster_peer){
                .node = fake_member(m),
                .heard_us = node->mono_us - 250000,
                .clock_ahead_ms = 3,
                .clock_known = true,
                .version_min = 1,
                .version_max = 1,
                .reach = (uint8_t)fake_reach[m],
            };
        }
        cluster_view_unref(node->shards[i].shard->view);
        node->shards[i].shard->view = view;
    }
}

static inline void fake_add(unsigned n)
{
    char name[8];
    static const char *const zones[] = {"east", "west", "north"};
    snprintf(name, sizeof(name), "n%u", n + 1);
    struct cluster_command c = {
        .code = CLUSTER_ADD,
        .add = {.node = fake_member(n),
                .name = slice_str(name),
                .host = slice_str("10.0.0.1"),
                .zone = slice_str(zones[n % 3]),
                .client_port = (uint16_t)(7400 + 10 * n),
                .peer_port = (uint16_t)(7401 + 10 * n),
                .weight = 100,
                .features = wire_versions.features,
                .version_min = 1,
                .version_max = 1},
    };
    assert_int_equal(fake_apply(&c).st, 0);
    fake_reach[n] = CLUSTER_ALIVE;
}

/* What the driver does by itself, until a move would begin (moves 0) or all are begun. */
static inline void fake_drive(unsigned moves)
{
    const struct cluster_limits limits = {.moves_per_node = moves, .moves = moves};
    for (;;) {
        BUFFER_AUTO struct buffer bytes = {0};
        struct cluster_result result;
        if (!cluster_next_move(fake_state, &limits, &bytes))
            return;
        cluster_state_apply(fake_state, buffer_slice(&bytes), &result);
        assert_int_equal(result.st, 0);
    }
}

/* Of a large cluster, only the first three members vote. */
static inline void fake_found(unsigned members)
{
    unsigned founders = members > RING_REPLICAS_MAX ? 3 : members;
    struct cluster_command c = {.code = CLUSTER_FOUND,
                                .found = {.cluster = FAKE_CLUSTER,
                                          .partitions = FAKE_PARTITIONS,
                                          .replicas = FAKE_REPLICAS,
                                          .founders = {.count = (uint8_t)founders}}};
    memset(&fake_log, 0, sizeof(fake_log));
    memset(fake_reach, 0, sizeof(fake_reach));
    fake_state = cluster_state_create();
    for (unsigned i = 0; i < founders; i++)
        c.found.founders.list[i] = fake_member(i);
    assert_int_equal(fake_apply(&c).st, 0);
    for (unsigned i = 0; i < members; i++)
        fake_add(i);
    for (uint64_t left = WIRE_FLOOR | WIRE_BIT(WIRE_FEATURE_RELEASE); left != 0; left &= left - 1) {
        c = (struct cluster_command){CLUSTER_FEATURE, .feature = {(uint8_t)__builtin_ctzll(left)}};
        assert_int_equal(fake_apply(&c).st, 0);
    }
    fake_drive(0);
    for (unsigned p = 0; p < node->node->places; p++)
        node->node->parts[p].leader_found = 1;
    snprintf(node->node->id, sizeof(node->node->id), "%040llx", (unsigned long long)FAKE_SELF);
    node->node->cluster = (struct cluster *)&fake_log; /* there is one; nobody looks inside */
    fake_publish();
}

static inline void fake_cluster_free(void)
{
    for (unsigned i = 0; i < node->count; i++) {
        cluster_view_unref(node->shards[i].shard->view);
        node->shards[i].shard->view = NULL;
    }
    cluster_state_free(fake_state);
    fake_state = NULL;
    buffer_free(&fake_log.command);
}

/* --- the cluster log --- */

static inline void fake_log_answer(void)
{
    struct cluster_proposal *p = fake_log.waiting;
    struct cluster_result result;
    fake_log.waiting = NULL;
    if (fake_log.answer < 0) {
        p->done(p, fake_log.answer, NULL);
        return;
    }
    cluster_state_apply(fake_state, buffer_slice(&fake_log.command), &result);
    if (!fake_log.unseen)
        fake_publish();
    if (!fake_log.undriven && !cluster_view_owned(node->shards[0].shard->view)) {
        fake_drive(0);
        fake_publish();
    }
    p->done(p, 0, &result);
}

static inline void fake_answer_task(struct env_task *task, struct shard *on)
{
    fake_log_answer();
}

void cluster_propose(struct shard *s, struct cluster_proposal *p, struct slice command)
{
    assert_null(fake_log.waiting);
    fake_log.proposed++;
    fake_log.waiting = p;
    buffer_clear(&fake_log.command);
    buffer_append_slice(&fake_log.command, command);
    p->task.run = fake_answer_task;
    if (!fake_log.holds)
        s->env->ops->post(s->env, s->id, &p->task, true);
}

/* The others have it at once. */
void cluster_spread(struct shard *s, struct cluster_spread *spread, uint64_t epoch)
{
    fake_log.spread_epoch = epoch;
    spread->done(spread);
}

/* The survivors agree at once. */
void cluster_rebuild_log(struct shard *s, struct cluster_rebuild_log *r)
{
    r->done(r);
}

enum cluster_own cluster_own_address(struct shard *s, struct slice address)
{
    return slice_equal(address, slice_str("10.0.0.1:7401"))   ? CLUSTER_OWN_PEERS
           : slice_equal(address, slice_str("10.0.0.1:7400")) ? CLUSTER_OWN_CLIENTS
                                                              : CLUSTER_OWN_NOT;
}

void cluster_seek(struct shard *s, struct slice address)
{
    snprintf(fake_log.sought, sizeof(fake_log.sought), "%.*s", (int)address.len,
             (const char *)address.data);
}

void cluster_seek_end(struct shard *s, struct slice address)
{
    assert_true(slice_equal(address, slice_str(fake_log.sought)));
    fake_log.given_up++;
}

const char *cluster_found_alone(struct shard *s, bool end)
{
    fake_log.founded += !end;
    return NULL;
}

/* --- tests of three members --- */

static inline int setup_three(void **state)
{
    setup(state);
    fake_found(3);
    return 0;
}

static inline int setup_three_sharded(void **state)
{
    setup_sharded(state);
    fake_found(3);
    return 0;
}

static inline int teardown_cluster(void **state)
{
    for (unsigned i = 0; i < node->count; i++)
        free(node->node->groups[i]);
    fake_cluster_free();
    return teardown(state);
}

/* The reply with an end, for strstr(3). */
static inline const char *ask_text(const char *line)
{
    ask(client, line);
    buffer_append_u8(&client->out, 0);
    return (const char *)client->out.data;
}

static inline unsigned count_of(const char *text, const char *part)
{
    unsigned count = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        count++;
    return count;
}

static inline void expect_in(const char *line, const char *part)
{
    const char *text = ask_text(line);
    if (strstr(text, part) == NULL)
        print_error("sent <%s>, wanted <%s> in <%s>\n", line, part, text);
    assert_non_null(strstr(text, part));
}

/* Rows of cmocka's table: a node alone, and one of three members, each also with three shards. */
#define ALONE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
#define SHARDED(test)                                            \
    {                                                            \
#test " (3 shards)", test, setup_sharded, teardown, NULL \
    }
#define THREE(test)                                                            \
    cmocka_unit_test_setup_teardown(test, setup_three, teardown_cluster),      \
    {                                                                          \
#test " (3 shards)", test, setup_three_sharded, teardown_cluster, NULL \
    }

static inline void expect_begin(const char *text, const char *begin)
{
    if (strncmp(text, begin, strlen(begin)) != 0)
        print_error("wanted <%s> at the beginning of <%s>\n", begin, text);
    assert_int_equal(strncmp(text, begin, strlen(begin)), 0);
}
