#include "run/server_tls.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "run/server_private.h"

#define SAID_MS 3600000 /* interval between log lines about an expired certificate */

/* One context per role; NULL if the role is unused. */
struct contexts {
    struct tls_context *of[TLS_ROLES];
};

struct server_tls {
    pthread_mutex_t lock; /* guards the fields up to `unusable` */
    struct contexts now;
    struct settings *settings;    /* the settings that `now` was loaded for; a reference */
    struct contexts checked;      /* loaded by CONFIG SET for `checked_for` */
    struct settings *checked_for; /* a reference, so that the address can't be reused */
    uint64_t reload_failures;
    bool unusable;

    /* Owned by the main thread, or by `look` while it runs. */
    struct executor_owner owner;
    struct work look;
    struct settings *look_for;
    struct contexts found;
    char error[TLS_ERROR_BYTES];
    int look_st;
    uint64_t look_ms, said_ms; /* when the next reload, and the next expiry log line, are due */
};

static void contexts_drop(struct contexts *c)
{
    for (unsigned i = 0; i < TLS_ROLES; i++)
        tls_context_unref(c->of[i]);
    *c = (struct contexts){0};
}

static int contexts_load(const struct settings *s, struct contexts *ret,
                         char error[TLS_ERROR_BYTES])
{
    struct contexts made = {0};
    struct tls_options clients = {
        .role = TLS_FOR_CLIENTS,
        .cert_file = s->tls_cert_file,
        .key_file = s->tls_key_file,
        .ca_file = s->tls_ca_cert_file,
        .ask = (enum tls_ask)s->tls_auth_clients,
    };
    int st = 0;
    if (s->tls_cert_file[0] != '\0')
        st = tls_context_load(&clients, &made.of[TLS_FOR_CLIENTS], error);
    struct tls_options nodes = {
        .role = TLS_FOR_NODES,
        .cert_file = s->tls_cert_file,
        .key_file = s->tls_key_file,
        .ca_file =
            s->peer_tls_ca_cert_file[0] != '\0' ? s->peer_tls_ca_cert_file : s->tls_ca_cert_file,
        .ask = TLS_ASK_YES,
        .accept_expired = s->peer_tls_expired == 0,
    };
    if (st == 0 && s->peer_tls != TLS_OFF)
        st = tls_context_load(&nodes, &made.of[TLS_FOR_NODES], error);
    if (st == 0)
        *ret = made;
    else
        contexts_drop(&made);
    return st;
}

static bool contexts_same(const struct contexts *a, const struct contexts *b)
{
    bool same = true;
    for (unsigned i = 0; i < TLS_ROLES; i++)
        same =
            same && (a->of[i] == NULL || b->of[i] == NULL ? a->of[i] == b->of[i]
                                                          : tls_context_same(a->of[i], b->of[i]));
    return same;
}

/* Needs the lock. Takes ownership of `fresh`. */
static void contexts_use(struct server_tls *tls, struct contexts *fresh)
{
    contexts_drop(&tls->now);
    tls->now = *fresh;
    *fresh = (struct contexts){0};
}

/* --- for connections --- */

struct tls_context *server_tls_context(struct server_tls *tls, enum tls_role role)
{
    pthread_mutex_lock(&tls->lock);
    struct tls_context *context = tls->now.of[role];
    if (context != NULL)
        tls_context_ref(context);
    pthread_mutex_unlock(&tls->lock);
    return context;
}

struct server_tls_figures server_tls_figures(struct server_tls *tls)
{
    pthread_mutex_lock(&tls->lock);
    struct server_tls_figures figures = {.reload_failures = tls->reload_failures,
                                         .unusable = tls->unusable};
    for (unsigned i = 0; i < TLS_ROLES; i++) { /* roles share the certificate, but not the CAs */
        int64_t expires_s = tls->now.of[i] != NULL ? tls_context_expires_s(tls->now.of[i]) : 0;
        if (expires_s != 0 && (figures.expires_s == 0 || expires_s < figures.expires_s))
            figures.expires_s = expires_s;
    }
    pthread_mutex_unlock(&tls->lock);
    return figures;
}

/* --- CONFIG SET --- */

int server_tls_check(struct server_tls *tls, struct settings *fresh, char *error,
                     size_t error_bytes)
{
    char why[TLS_ERROR_BYTES];
    struct contexts made = {0};
    if (tls->checked_for == fresh) /* already checked for another setting of this CONFIG SET */
        return 0;
    int st = contexts_load(fresh, &made, why);
    if (st < 0) {
        snprintf(error, error_bytes, "%s", why);
        return st;
    }
    pthread_mutex_lock(&tls->lock);
    contexts_drop(&tls->checked);
    settings_unref(tls->checked_for);
    tls->checked = made;
    tls->checked_for = settings_ref(fresh);
    pthread_mutex_unlock(&tls->lock);
    return 0;
}

void server_tls_changed(struct server_tls *tls, struct settings *now)
{
    pthread_mutex_lock(&tls->lock);
    if (tls->checked_for == now) {
        contexts_use(tls, &tls->checked);
        tls->unusable = false;
    }
    contexts_drop(&tls->checked);
    settings_unref(tls->checked_for);
    tls->checked_for = NULL;
    settings_unref(tls->settings);
    tls->settings = settings_ref(now);
    pthread_mutex_unlock(&tls->lock);
}

/* --- renewal --- */

static void look_run(struct work *work)
{
    struct server_tls *tls = container_of(work, struct server_tls, look);
    tls->look_st = contexts_load(tls->look_for, &tls->found, tls->error);
}

static void look_done(struct work *work)
{
    struct server_tls *tls = container_of(work, struct server_tls, look);
    pthread_mutex_lock(&tls->lock);
    bool current = tls->settings == tls->look_for; /* else CONFIG SET has just reloaded */
    bool renewed = current && tls->look_st == 0 && !contexts_same(&tls->found, &tls->now);
    tls->reload_failures += current && tls->look_st < 0;
    tls->unusable = current ? tls->look_st < 0 : tls->unusable;
    if (renewed)
        contexts_use(tls, &tls->found);
    pthread_mutex_unlock(&tls->lock);
    if (renewed)
        log_event(LOG_NOTICE, "tls_renewed", "expires_s=%" PRId64,
                  server_tls_figures(tls).expires_s);
    if (current && tls->look_st < 0)
        log_event(LOG_ERROR, "tls_reload_failed", "text=%s uses=%s", tls->error,
                  "the old certificate");
    contexts_drop(&tls->found);
    settings_unref(tls->look_for);
    tls->look_for = NULL;
}

void server_tls_renew(struct server_tls *tls)
{
    tls->look_ms = 0;
}

static void say_expired(struct server_tls *tls, uint64_t now_ms)
{
    int64_t expires_s = server_tls_figures(tls).expires_s;
    if (now_ms < tls->said_ms || expires_s == 0 || expires_s > (int64_t)time(NULL))
        return;
    tls->said_ms = now_ms + SAID_MS;
    log_event(LOG_ERROR, "tls_certificate_expired", "expires_s=%" PRId64, expires_s);
}

void server_tls_tick(struct server_tls *tls, uint64_t now_ms)
{
    executor_finish(&tls->owner);
    if (now_ms < tls->look_ms || tls->look_for != NULL)
        return;
    tls->look_ms = now_ms + TLS_LOOK_MS;
    say_expired(tls, now_ms);
    pthread_mutex_lock(&tls->lock);
    tls->look_for = settings_ref(tls->settings);
    pthread_mutex_unlock(&tls->lock);
    tls->look = (struct work){.run = look_run, .done = look_done, .klass = WORK_READ};
    executor_submit(&tls->owner, &tls->look);
}

/* --- lifecycle --- */

static void no_wake(struct executor_owner *owner)
{
} /* the main thread polls */

int server_tls_try(const struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    char why[TLS_ERROR_BYTES], where[CONFIG_WHERE_BYTES] = "";
    struct contexts made;
    int st = contexts_load(s, &made, why);
    if (st == 0) {
        contexts_drop(&made);
        return 0;
    }
    int setting = config_find(slice_make(why, strcspn(why, ":"))); /* `why` is "setting: ..." */
    if (setting >= 0)
        config_where(s, (unsigned)setting, where);
    snprintf(error, CONFIG_ERROR_BYTES, "%s%s", where, why);
    return st;
}

int server_tls_open(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    char why[TLS_ERROR_BYTES];
    struct contexts made;
    int st = contexts_load(server->settings, &made, why);
    if (st < 0) {
        snprintf(error, CONFIG_ERROR_BYTES, "%s", why);
        return st;
    }
    struct server_tls *tls = mem_zalloc(sizeof(*tls));
    pthread_mutex_init(&tls->lock, NULL);
    tls->now = made;
    tls->settings = settings_ref(server->settings);
    executor_owner_init(&tls->owner, server->shared.executor, no_wake);
    server->shared.tls = tls;
    return 0;
}

void server_tls_free(struct server_tls *tls)
{
    if (tls == NULL)
        return;
    executor_finish(&tls->owner);
    contexts_drop(&tls->now);
    contexts_drop(&tls->checked);
    settings_unref(tls->checked_for);
    settings_unref(tls->settings);
    pthread_mutex_destroy(&tls->lock);
    free(tls);
}
