#include "transfer/follow/move.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/plural.h"
#include "transfer/compare.h"
#include "transfer/follow/forecast.h"
#include "transfer/follow/move_private.h"
#include "transfer/follow/thread.h"
#include "transfer/left_behind.h"
#include "transfer/overlap.h"

volatile sig_atomic_t move_is_following;

static void on_signal(int number)
{
    if (!move_is_following)
        interrupt_again();
    move_is_following = false;
}

static void catch_signals(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    if (signal(SIGHUP, SIG_IGN) != SIG_IGN) /* not under nohup */
        sigaction(SIGHUP, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
}

static int copy_changes(struct move *m, struct failure *failure)
{
    move_note_progress(m);
    m->is_watched = true;
    int st = thread_start(move_report_stalls, m, failure, &m->watchdog);
    if (st < 0)
        return st;
    st = (m->follows_keys ? move_keys_copy : move_replica_copy)(m, failure);
    m->is_watched = false;
    pthread_join(m->watchdog, NULL);
    m->reported_equal = st == 0;
    return st;
}

static void print_notes(const struct move *m)
{
    const struct mirror *mirror = &m->mirror;
    if (m->lacks_info)
        fputs("torc: the source forbids INFO, so nothing confirms that all its writes have "
              "arrived. Use --verify.\n",
              stderr);
    if (mirror->inexact > 0 && !m->args->verify)
        fprintf(stderr,
                "torc: %" PRIu64 " %s may have stored another result in Torc. Use --verify before "
                "you start the writers.\n",
                COUNTED(mirror->inexact, "sort or search", "sorts or searches"));
    if (mirror->messages > 0)
        fprintf(stderr, "torc: published at the source, and not passed on: %" PRIu64 " %s.\n",
                COUNTED(mirror->messages, "message", "messages"));
    if (mirror->applier.lost_replies > 0)
        fprintf(stderr,
                "torc: Torc ran %" PRIu64 " writes whose replies were lost, so an error among them "
                "would show only in --verify.\n",
                mirror->applier.lost_replies);
}

/* The writers of a complete move wait for `ready`: a write to a key whose true time has passed
 * would build on its old value, and be deleted with it. */
static int release(struct move *m, bool is_complete, struct failure *failure)
{
    interrupt_clear();
    if (is_complete && (m->mirror.held.has_keys || m->mirror.held.has_fields))
        move_report(m, "releasing", 0, "the TTLs. Keep the writers stopped");
    int st = mirror_release(&m->mirror, is_complete, failure);
    if (st < 0)
        return failure_set(failure, st,
                           "%.400s%s Some keys don't expire until you run the same command with "
                           "--release-ttls in place of --follow.",
                           failure->text, failure_full_stop(failure));
    return 0;
}

/* Chooses how to follow. A source with one master is followed as a replica, if it allows that. */
static int begin_move(struct move *m, struct failure *failure)
{
    struct failure why;
    if (m->source->node_count > 1)
        return move_keys_begin(m, "is a cluster", failure);
    MEM_AUTO char *warnings = NULL; /* kept until it is known whether they apply */
    size_t warnings_bytes;
    FILE *out = open_memstream(&warnings, &warnings_bytes);
    CHECK(out != NULL);
    int st = redis_source_use(m->source, 0, "0", failure);
    if (st == 0)
        st = forecast_warn(&m->mirror, &m->source->client, out, failure);
    fclose(out);
    if (st == 0)
        st = move_replica_request(m, failure);
    if (st == ST_DENIED && m->receiver.has_failed) {
        if (move_keys_begin(m, "forbids PSYNC", &why) == 0)
            return 0;
        failure_print(&why);
    }
    fputs(warnings, stderr);
    return st < 0 ? st : move_replica_load(m, failure);
}

static int run_move(struct move *m, struct failure *failure)
{
    struct failure why;
    int st = mirror_begin(&m->mirror, failure);
    if (st < 0)
        return st;
    left_behind_tell(&m->source->client, m->mirror.applier.client);
    catch_signals();
    st = begin_move(m, failure);
    if (st == 0)
        st = copy_changes(m, failure);
    rounds_done(&m->rounds);
    receiver_stop(&m->receiver); /* the source must not wait for a replica that applies no more */
    print_notes(m);
    if (st < 0 && m->mirror.applier.request > 0) {
        failure_print(failure); /* now, since the release may take long */
        failure_set(failure, st, "the move is incomplete. To repeat it, flush what was copied.");
    }
    if (release(m, st == 0, &why) < 0)
        return (*failure = why).status;
    if (st == 0)
        move_report(m, "ready", 0, "Torc has all writes of the source. %s",
                    m->args->verify ? "Keep the writers stopped for --verify"
                                    : "Start the writers on Torc");
    return st;
}

/* --release-ttls, after a move that was killed. */
static int run_release(struct move *m, struct client *target, struct failure *failure)
{
    REPLY_AUTO struct resp_reply probe = {0};
    struct held *held = &m->mirror.held;
    struct keyspaces list = {0};
    bool created;
    int st = client_call_words(target, failure, &probe, 1, (const char *[]){"HPEXPIRETIME"});
    held->has_fields = !client_error_is(&probe, "ERR unknown command");
    if (st == 0)
        st = m->args->all ? keyspaces_list(target, true, failure, &list)
                          : held_release(held, false, target, failure);
    for (size_t i = 0; st == 0 && i < list.count; i++) {
        st = keyspaces_use(target, list.rows[i].name, false, failure, &created);
        if (st == 0)
            st = held_release(held, false, target, failure);
    }
    keyspaces_free(&list);
    if (st == 0)
        move_report(m, "done", 0, "released %" PRIu64 " %s",
                    COUNTED(held->released, "TTL", "TTLs"));
    return st;
}

static const char *misuse(const struct args *args)
{
    if (strstr(args->operands[0], "://") == NULL)
        return "--follow, --verify and --release-ttls need redis://host:port, and not a file";
    if (args->resume || args->dry_run || args->partial || args->key_prefix ||
        args_describe_text(args))
        return "--follow, --verify and --release-ttls take keys as they are: leave out --resume, "
               "--dry-run, --partial, --key-prefix and the options for files";
    if (args->match && (args->follow || args->release_ttls))
        return "a move takes whole databases, since a write may read any key: leave out --match";
    if (args->release_ttls && (args->follow || args->verify))
        return "--release-ttls is for a move that was killed: leave out --follow and --verify";
    if (args->all && args->keyspace_given)
        return "--all takes each database with the keyspace of its number: leave out --keyspace";
    return args->follow && args->in_session ? "--follow does not run at the prompt" : NULL;
}

/* A cluster's only master may be migrating keys to a second one. It is compared as a standalone
 * server if its user may not see that, or if some slots are unserved. */
static int choose_masters(struct move *m, struct failure *failure)
{
    m->masters = masters_create(m->source, m->source->is_cluster);
    int st = m->source->node_count > 1 ? 0 : masters_refresh(m->masters, failure);
    if (st != ST_DENIED && !m->masters->has_unserved)
        return st;
    fprintf(stderr,
            "torc: WARNING: only this node is compared, so keys that have migrated to another are "
            "not seen: %s\n",
            failure->text);
    masters_free(m->masters);
    m->masters = masters_create(m->source, false);
    return 0;
}

static int run(struct move *m, struct client *target, struct failure *failure, bool *ret_equal)
{
    const struct args *args = m->args;
    if (misuse(args) != NULL)
        return failure_set(failure, ST_INVALID, "%s.", misuse(args));
    int st = address_parse_url(args->operands[0], failure, &m->url);
    if (st == 0 && (args->all ? m->url.keyspace != 0 : m->url.keyspace >= MIRROR_DATABASES))
        return failure_set(failure, ST_INVALID, "leave /%d out of the address.", m->url.keyspace);
    if (st == 0)
        st = client_connect(target, failure);
    if (st == 0 && args->release_ttls)
        return run_release(m, target, failure);
    if (st == 0)
        st = redis_source_open(&m->url, args, args->timeout_ms, failure, &m->source);
    if (st < 0)
        return st;
    st = redis_source_check_choice(m->source, args, failure);
    if (args->follow ? st == ST_INVALID : st < 0) /* the mirror finds those that are hidden */
        return st;
    m->mirror.is_chosen = redis_source_is_chosen(m->source, args);
    if (!args->follow) /* the comparison counts from here */
        redis_source_count_evictions(m->source);
    m->mirror.only_database = m->url.keyspace;
    char database[16];
    snprintf(database, sizeof(database), "%d", m->url.keyspace);
    /* First, since mirror_begin() advises flushing a target that holds keys. */
    st = overlap_check(args, &m->source->client, database, target, failure);
    if (st == 0 && args->follow)
        st = run_move(m, failure);
    if (st < 0 || !args->verify)
        return st;
    if (m->masters == NULL)
        st = choose_masters(m, failure);
    return st < 0 ? st : compare_run(args, m->masters, target, failure, ret_equal);
}

int move_run(const struct args *args, struct client *target)
{
    MEM_AUTO struct move *m = mem_zalloc(sizeof(*m));
    struct failure failure;
    bool is_equal = true;
    m->args = m->receiver.args = m->mirror.args = args;
    m->receiver.url = &m->url;
    m->mirror.applier.client = target;
    pthread_mutex_init(&m->lock, NULL);
    int st = run(m, target, &failure, &is_equal);
    pthread_mutex_destroy(&m->lock);
    if (st < 0)
        failure_print(&failure);
    masters_free(m->masters);
    redis_source_close(m->source);
    mirror_done(&m->mirror);
    buffer_free(&m->unparsed);
    buffer_free(&m->scratch.memory);
    if (st < 0)
        return st == ST_AGAIN ? CLI_INTERRUPTED : CLI_ERROR;
    return is_equal ? CLI_OK : CLI_NOT_FOUND;
}
