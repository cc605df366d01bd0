#include "sim/cluster/queue/queue_jobs.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define JOBS_MAX       20000
#define BURST_MAX      3 /* jobs in a pipeline */
#define HASH_FIELDS    5 /* one more than a tiny inline hash has */
#define PRODUCER_US    200000
#define CONSUMER_US    5000
#define CALM_ROUNDS    20
#define SLEEP_US_MAX   1000000 /* shorter than the renewal interval of a blocked wait */
#define FIFO_NEIGHBORS 200     /* number of later jobs that a job's order is checked against */

enum kind { LIST, MOVED, ZSET, STREAM, KINDS };

/* A push command is the text `push`, followed by the job's number (twice for ZADD). */
static const struct {
    const char *name, *push, *push_lua;
} kinds[KINDS] = {
    [LIST] = {"list", "LPUSH list", "'LPUSH',KEYS[1],ARGV[1]"},
    [MOVED] = {"moved", "RPUSH moved", "'RPUSH',KEYS[1],ARGV[1]"},
    [ZSET] = {"zset", "ZADD zset", "'ZADD',KEYS[1],ARGV[1],ARGV[1]"},
    [STREAM] = {"stream", "XADD stream * job", "'XADD',KEYS[1],'*','job',ARGV[1]"},
};

struct job {
    enum kind kind;
    uint32_t burst;             /* the first job of its pipeline */
    uint64_t sent_us, acked_us; /* times of the push; acked_us 0: not acknowledged */
    uint64_t asked_us, got_us;  /* times of the pop that delivered the job; 0: not delivered */
    uint32_t kept;              /* 1-based position among the kept jobs; 0: not kept */
    bool refused;
    bool hash_failed; /* HSET was answered with an error */
    bool bare;
};

struct producer {
    struct queue_client client;
    struct queue_jobs *of;
    enum kind kind;      /* the producer's queue in QUEUE_CALM */
    unsigned rounds;     /* bursts pushed in QUEUE_CALM */
    uint32_t first, end; /* job numbers of the last burst in QUEUE_CALM */
};

struct consumer {
    struct queue_client client;
    struct queue_jobs *of;
    enum kind kind;
    bool spare;     /* idle in QUEUE_CALM: a second waiter would hide a lost wake-up */
    uint32_t job;   /* a delivered job whose hash is not read yet; 0: none */
    char entry[48]; /* stream entry id of `job` */
};

struct queue_jobs {
    struct queue_scene *scene;
    struct producer producers[KINDS];
    struct consumer consumers[2 * KINDS];
    struct job *all; /* indexed by job number, from 1 */
    uint32_t end;
    unsigned uncertain_pops[KINDS];
    uint64_t pushed_us, empty_us[KINDS]; /* end of the last push; start of the last empty pop */
    bool has_group, audited;
};

#define FAIL(j, ...) world_fail((j)->scene->sim->world, __VA_ARGS__)

/* --- producers --- */

static void on_hash_set(struct queue_client *a, uint32_t n, enum queue_outcome outcome,
                        const struct resp_reply *r)
{
    container_of(a, struct producer, client)->of->all[n].hash_failed = outcome != QUEUE_DONE;
}

static void on_pushed(struct queue_client *a, uint32_t n, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    struct queue_jobs *j = container_of(a, struct producer, client)->of;
    j->pushed_us = queue_now_us(j->scene);
    j->all[n].acked_us = outcome == QUEUE_DONE ? j->pushed_us : 0;
    j->all[n].refused = outcome == QUEUE_REFUSED;
}

enum style { PIPELINED, IN_MULTI, SCRIPTED, STYLES };

static void push(struct queue_client *a, enum style style, enum kind kind, uint32_t n)
{
    if (style == SCRIPTED) { /* the hash is an undeclared key */
        queue_send(a, on_pushed, n,
                   "EVAL \"redis.call('HSET','job:'..ARGV[1],'a',1,'b',2,'c',3,'d',4,'e',5) "
                   "return redis.call(%s)\" 1 %s %u",
                   kinds[kind].push_lua, kinds[kind].name, n);
        return;
    }
    queue_hear *hear = style == PIPELINED ? on_pushed : NULL;
    if (style == IN_MULTI)
        queue_send(a, NULL, 0, "MULTI");
    queue_send(a, style == PIPELINED ? on_hash_set : NULL, n, "HSET job:%u a 1 b 2 c 3 d 4 e 5", n);
    if (kind == ZSET)
        queue_send(a, hear, n, "%s %u %u", kinds[kind].push, n, n);
    else
        queue_send(a, hear, n, "%s %u", kinds[kind].push, n);
    if (style == IN_MULTI)
        queue_send(a, on_pushed, n, "EXEC");
}

/* Call when the queue is empty. Each pop that is uncertain or in flight may have taken one job. */
static void judge_losses(struct queue_jobs *j, enum kind kind)
{
    unsigned missing = 0, pops = j->uncertain_pops[kind];
    for (unsigned i = kind; i < ARRAY_SIZE(j->consumers); i += KINDS)
        pops += j->consumers[i].client.sent > 0 && j->scene->phase != QUEUE_AUDIT;
    for (uint32_t n = 1; n < j->end; n++)
        missing += j->all[n].kind == kind && j->all[n].acked_us != 0 && j->all[n].got_us == 0;
    if (missing > pops)
        FAIL(j, "lost", "%u jobs of %s were not delivered; %u pops were uncertain", missing,
             kinds[kind].name, pops);
}

static bool awaits_delivery(const struct producer *p)
{
    struct queue_jobs *j = p->of;
    for (uint32_t n = p->first; n < p->end; n++) {
        if (j->all[n].acked_us == 0 || j->all[n].got_us != 0)
            continue;
        if (queue_now_us(j->scene) > j->all[n].acked_us + SLEEP_US_MAX)
            FAIL(j, "sleeps", "job %u waits in %s beside a consumer", n, kinds[p->kind].name);
        return true;
    }
    return false;
}

static void produce(struct queue_client *a)
{
    struct producer *p = container_of(a, struct producer, client);
    struct queue_jobs *j = p->of;
    struct queue_scene *scene = j->scene;
    bool calm = scene->phase == QUEUE_CALM;
    bool busy = scene->phase == QUEUE_BUSY && !scene->serial_only;
    if (calm ? awaits_delivery(p) || p->rounds == CALM_ROUNDS : !busy)
        return;
    if (calm && p->rounds == 0)
        judge_losses(j, p->kind);
    enum kind kind = calm ? p->kind : queue_draw(scene, KINDS);
    enum style style = queue_draw(scene, STYLES);
    uint32_t first = j->end;
    j->end += 1 + queue_draw(scene, BURST_MAX);
    CHECK(j->end <= JOBS_MAX);
    for (uint32_t n = first; n < j->end; n++) {
        j->all[n] = (struct job){.kind = kind, .burst = first, .sent_us = a->called_us};
        push(a, style, kind, n);
    }
    if (!calm)
        return;
    a->think_us = CONSUMER_US; /* so that pushes race with the consumer's next try and wait */
    p->first = first;
    p->end = j->end;
    p->rounds++;
}

/* --- final checks --- */

static bool pushed_before(const struct job *a, const struct job *b)
{
    return a->kind == b->kind && a->acked_us != 0 &&
           (a->acked_us < b->sent_us || a->burst == b->burst);
}

static void judge_job(struct queue_jobs *j, uint32_t n)
{
    const struct job *a = &j->all[n];
    const char *name = kinds[a->kind].name;
    bool keeps = a->kind == MOVED || a->kind == STREAM;
    if (a->refused && (a->got_us != 0 || a->kept != 0))
        FAIL(j, "twice", "job %u was in %s, although its push was refused", n, name);
    if (keeps && a->kept == 0 && (a->acked_us != 0 || a->got_us != 0))
        FAIL(j, "lost", "job %u of %s is not among the kept ones", n, name);
    /* A cluster refuses a pipelined push after a failed HSET. A standalone node does not. */
    if (a->bare && !(a->hash_failed && j->scene->standalone))
        FAIL(j, "bare", "job %u of %s was delivered without its hash, whose HSET %s", n, name,
             a->hash_failed ? "failed" : "succeeded");
    for (uint32_t m = n + 1; m < j->end && m < n + FIFO_NEIGHBORS; m++) {
        const struct job *b = &j->all[m];
        bool overtook =
            (b->got_us != 0 && b->got_us < a->asked_us) || (b->kept != 0 && b->kept < a->kept);
        if (overtook && pushed_before(a, b))
            FAIL(j, "fifo", "job %u has overtaken job %u in %s", m, n, name);
    }
}

static void judge(struct queue_jobs *j)
{
    for (uint32_t n = 1; n < j->end; n++)
        judge_job(j, n);
    for (unsigned kind = 0; kind < KINDS; kind++)
        judge_losses(j, kind);
}

/* Returns the job that the reply names. Fails the run and returns NULL if the queue never had
 * it. */
static struct job *job_in(struct queue_jobs *j, enum kind kind, const struct resp_reply *r)
{
    uint32_t n = queue_number(r);
    if (n > 0 && n < j->end && j->all[n].kind == kind)
        return &j->all[n];
    FAIL(j, "reply", "%s has job %u, which was not pushed there", kinds[kind].name, n);
    return NULL;
}

/* An entry of the stream is [id, ["job", number]]. */
static const struct resp_reply *number_of_entry(const struct resp_reply *entry)
{
    CHECK(entry->count == 2 && entry->items[1].count == 2);
    return &entry->items[1].items[1];
}

static void keep(struct queue_jobs *j, enum kind kind, const struct resp_reply *r)
{
    for (size_t i = 0; i < r->count; i++) {
        struct job *job =
            job_in(j, kind, kind == STREAM ? number_of_entry(&r->items[i]) : &r->items[i]);
        if (job == NULL)
            return;
        if (job->kept != 0)
            FAIL(j, "twice", "job %td of %s is kept twice", job - j->all, kinds[kind].name);
        job->kept = (uint32_t)i + 1;
    }
}

static void on_audit(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    struct queue_jobs *j = container_of(a, struct consumer, client)->of;
    if (outcome != QUEUE_DONE)
        return;
    CHECK(r->count == 2);
    keep(j, MOVED, &r->items[0]);
    keep(j, STREAM, &r->items[1]);
    judge(j);
    j->audited = true;
}

/* --- consumers --- */

/* Where a reply has the job's number. */
enum shape { ALONE, SECOND, IN_STREAM, WITH_FIELDS };

static void on_popped(struct queue_client *a, uint32_t shape, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    struct consumer *c = container_of(a, struct consumer, client);
    struct queue_jobs *j = c->of;
    j->uncertain_pops[c->kind] += outcome == QUEUE_UNCERTAIN;
    if (outcome != QUEUE_DONE)
        return;
    if (r->type == RESP_REPLY_NIL) {
        j->empty_us[c->kind] = a->called_us;
        return;
    }
    const struct resp_reply *number = r;
    if (shape == IN_STREAM) {
        CHECK(r->count == 1 && r->items[0].count == 2 && r->items[0].items[1].count == 1);
        const struct resp_reply *entry = &r->items[0].items[1].items[0];
        number = number_of_entry(entry);
        snprintf(c->entry, sizeof(c->entry), "%s", entry->items[0].data);
    } else if (shape != ALONE) {
        CHECK(r->count >= 2);
        number = &r->items[1];
    }
    struct job *job = job_in(j, c->kind, number);
    if (job == NULL)
        return;
    c->job = (uint32_t)(job - j->all);
    if (job->got_us != 0)
        FAIL(j, "twice", "job %u of %s is delivered twice", c->job, kinds[c->kind].name);
    job->asked_us = a->called_us;
    job->got_us = queue_now_us(j->scene);
    job->bare = shape == WITH_FIELDS && r->items[0].integer != HASH_FIELDS;
}

static void pop_blocking(struct consumer *c, unsigned ms)
{
    struct queue_client *a = &c->client;
    double seconds = ms / 1000.0;
    if (c->kind == LIST)
        queue_send(a, on_popped, SECOND, "BRPOP %slist %.3f",
                   queue_draw(a->scene, 2) == 0 ? "empty " : "", seconds);
    else if (c->kind == MOVED)
        queue_send(a, on_popped, ALONE, "BLMOVE moved kept LEFT RIGHT %.3f", seconds);
    else if (c->kind == ZSET)
        queue_send(a, on_popped, SECOND, "BZPOPMIN zset %.3f", seconds);
    else
        queue_send(a, on_popped, IN_STREAM,
                   "XREADGROUP GROUP g c%u COUNT 1 BLOCK %u STREAMS stream >", a->id, ms);
}

/* The script reads the job's hash in the same step. */
static void pop_in_script(struct consumer *c)
{
    static const char *const pops[] = {
        [LIST] = "redis.call('RPOP',KEYS[1])",
        [MOVED] = "redis.call('LMOVE',KEYS[1],'kept','LEFT','RIGHT')",
        [ZSET] = "redis.call('ZPOPMIN',KEYS[1])[1]",
    };
    queue_send(&c->client, on_popped, WITH_FIELDS,
               "EVAL \"local n = %s return n and {redis.call('HLEN','job:'..n),n}\" 1 %s",
               pops[c->kind], kinds[c->kind].name);
}

static void on_hash_read(struct queue_client *a, uint32_t n, enum queue_outcome outcome,
                         const struct resp_reply *r)
{
    struct job *job = &container_of(a, struct consumer, client)->of->all[n];
    job->bare |= outcome == QUEUE_DONE && r->count != HASH_FIELDS;
}

static void on_group(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    container_of(a, struct consumer, client)->of->has_group |= outcome == QUEUE_DONE;
}

static void consume(struct queue_client *a)
{
    static const unsigned timeouts_ms[] = {3, 30, 300, 3000};
    struct consumer *c = container_of(a, struct consumer, client);
    struct queue_jobs *j = c->of;
    enum queue_phase phase = j->scene->phase;
    if (phase != QUEUE_BUSY)
        a->think_us = CONSUMER_US;
    if (c->job != 0) {
        queue_send(a, on_hash_read, c->job, "HVALS job:%u", c->job);
        queue_send(a, NULL, 0, "DEL job:%u", c->job);
        if (c->kind == STREAM)
            queue_send(a, NULL, 0, "XACK stream g %s", c->entry);
        c->job = 0;
    } else if (phase == QUEUE_AUDIT) {
        /* A delivery that is still in flight would count as a loss. */
        if (c != j->consumers || j->audited || j->scene->waiting > 0)
            return;
        queue_send(a, NULL, 0, "MULTI");
        queue_send(a, NULL, 0, "LRANGE kept 0 -1");
        queue_send(a, NULL, 0, "XRANGE stream - +");
        queue_send(a, on_audit, 0, "EXEC");
    } else if (c->kind == STREAM && !j->has_group) {
        queue_send(a, on_group, 0, "XGROUP CREATE stream g 0 MKSTREAM");
    } else if (phase == QUEUE_CALM) {
        if (!c->spare)
            pop_blocking(c, 3000);
    } else if (c->kind != STREAM && queue_draw(j->scene, 4) == 0) {
        pop_in_script(c);
    } else {
        pop_blocking(c, timeouts_ms[queue_draw(j->scene, phase == QUEUE_BUSY ? 4 : 3)]);
    }
}

/* --- public functions --- */

struct queue_jobs *queue_jobs_new(struct queue_scene *scene)
{
    struct queue_jobs *j = mem_zalloc(sizeof(*j));
    j->scene = scene;
    j->all = mem_alloc(JOBS_MAX * sizeof(*j->all));
    j->end = 1;
    for (unsigned i = 0; i < ARRAY_SIZE(j->producers); i++) {
        j->producers[i] = (struct producer){.of = j, .kind = i};
        queue_client_begin(&j->producers[i].client, scene, produce, PRODUCER_US);
    }
    for (unsigned i = 0; i < ARRAY_SIZE(j->consumers); i++) {
        bool spare = i >= KINDS && queue_draw(scene, 4) > 0;
        j->consumers[i] = (struct consumer){.of = j, .kind = i % KINDS, .spare = spare};
        /* Slow consumers let a queue grow into a tree. */
        unsigned think_us = queue_draw(scene, 2) == 0 ? CONSUMER_US : PRODUCER_US / 2;
        queue_client_begin(&j->consumers[i].client, scene, consume, think_us);
    }
    return j;
}

void queue_jobs_free(struct queue_jobs *j)
{
    for (unsigned i = 0; i < ARRAY_SIZE(j->producers); i++)
        queue_client_end(&j->producers[i].client);
    for (unsigned i = 0; i < ARRAY_SIZE(j->consumers); i++)
        queue_client_end(&j->consumers[i].client);
    free(j->all);
    free(j);
}

bool queue_jobs_ready(const struct queue_jobs *j)
{
    enum queue_phase phase = j->scene->phase;
    for (unsigned kind = 0; kind < KINDS; kind++) {
        const struct producer *p = &j->producers[kind];
        if (p->client.sent > 0 || (phase == QUEUE_DRAIN && j->empty_us[kind] <= j->pushed_us) ||
            (phase == QUEUE_CALM && (p->rounds < CALM_ROUNDS || awaits_delivery(p))))
            return false;
    }
    return phase != QUEUE_AUDIT || j->audited;
}
