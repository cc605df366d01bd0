/* Fuzzes what a source says of its cluster. The input is a sequence of replies: first those for the
 * slot map, then those to INFO. Each slot of a map has nodes that exist. The same input is
 * also read as invalidations, and as pages of SCAN. */

/* The modules are included, with their I/O replaced. */
#define client_call_words  fake_call_words
#define connection_receive fake_connection_receive
#define redis_source_use   fake_use
#define scan_queue         fake_queue
#define scan_receive       fake_receive
#include "transfer/follow/tracker.c"
#include "transfer/masters.c"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct resp_reply_reader *replies;

int fake_receive(const struct scan_from *from, const char *command, enum resp_reply_type type,
                 struct failure *f, struct resp_reply *ret_reply)
{
    return resp_reply_reader_next(replies, ret_reply) < 0 ? ST_CLOSED : 0;
}

int fake_call_words(struct client *c, struct failure *f, struct resp_reply *ret_reply, size_t argc,
                    const char *const *argv)
{
    return fake_receive(NULL, argv[0], RESP_REPLY_NIL, f, ret_reply);
}

int fake_connection_receive(struct connection *c, struct failure *f, struct resp_reply *ret_reply)
{
    struct masters_cursor cursor;
    int st = fake_receive(NULL, "PING", RESP_REPLY_NIL, f, ret_reply);
    if (st == 0 && masters_take_cursor(ret_reply, &cursor))
        CHECK(strlen(cursor.text) < sizeof(cursor.text));
    return st;
}

int fake_use(struct redis_source *s, size_t i, const char *database, struct failure *f)
{
    return 0;
}

void fake_queue(const struct scan_from *from, size_t argc, const struct slice *argv)
{
}

static void receive_all(struct tracker *t, struct slice input)
{
    struct failure failure;
    struct link link = {.source = t->masters->nodes[0], .pings = 1};
    replies = resp_reply_reader_create(&resp_reply_default_limits);
    resp_reply_reader_feed(replies, input);
    while (receive(t, &link, true, &failure) == 0)
        CHECK(link.pings <= 1);
    resp_reply_reader_free(replies);
    names_clear(&t->changed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct redis_source seed;
    struct failure failure;
    struct tracker_facts facts = {0};
    struct masters *m = masters_create(&seed, true);
    MEM_AUTO struct tracker *t = mem_zalloc(sizeof(*t));
    t->masters = m;
    t->facts = &facts;
    replies = resp_reply_reader_create(&resp_reply_default_limits);
    resp_reply_reader_feed(replies, slice_make(data, size));
    CHECK(masters_refresh(m, &failure) == 0 || !masters_has_stale(m));
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++) {
        CHECK(m->map.owner[slot] < m->count && m->map.serves[m->map.owner[slot]]);
        CHECK(m->map.importer[slot] < m->count && m->map.serves[m->map.importer[slot]]);
    }
    while (tracker_check(t, m->map.owner[0], &failure) == 0)
        t->has_polled = true;
    resp_reply_reader_free(replies);
    receive_all(t, slice_make(data, size));
    keyspaces_free(&facts.databases);
    masters_free(m);
    return 0;
}
