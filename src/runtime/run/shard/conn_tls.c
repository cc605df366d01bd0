#include "run/shard/conn_tls.h"

#include "base/check.h"
#include "base/logger.h"
#include "node/config.h"
#include "node/metrics.h"
#include "run/server_tls.h"

#define SHAKES_PART 10 /* at most max-clients / SHAKES_PART handshakes at a time */

const char conn_tls_only[] = "-ERR this port takes TLS only\r\n";

static void submit(struct work_queue *queue, struct work *work)
{
    executor_submit(&container_of(queue, struct conn_tls, queue)->owner, work);
}

static void on_told(struct tls_port *port, const struct loop_socket *socket, enum tls_event event,
                    const char *why)
{
    struct shard_metrics *m = container_of(port, struct conn_tls, port)->metrics;
    switch (event) {
    case TLS_OPENED:
        metrics_add(&m->tls_handshakes, 1);
        metrics_add(&m->tls_clients, 1);
        return;
    case TLS_CLOSED:
        metrics_sub(&m->tls_clients, 1);
        return;
    case TLS_FAILED:
    case TLS_REFUSED:
        metrics_add(&m->tls_failed, 1);
        break;
    case TLS_EXPIRED:
        metrics_add(&m->tls_expired, 1);
        break;
    case TLS_LATE:
        metrics_add(&m->tls_late, 1);
        break;
    case TLS_ASIDE:
        metrics_add(&m->plain_connections, 1);
        return;
    case TLS_PLAIN:
        metrics_add(&m->tls_plain, 1);
        return;
    }
    log_event(LOG_INFO, "tls_handshake_failed", "text=%s", why);
}

void conn_tls_init(struct conn_tls *tls, struct loop *loop, struct executor *executor,
                   struct shard_metrics *metrics, void (*wake)(struct executor_owner *owner))
{
    tls->metrics = metrics;
    tls->queue.submit = submit;
    executor_owner_init(&tls->owner, executor, wake);
    tls_port_init(&tls->port, loop, &tls->queue, on_told);
}

void conn_tls_free(struct conn_tls *tls)
{
    executor_finish(&tls->owner);
    tls_port_free(&tls->port);
}

void conn_tls_accept(struct conn_tls *tls, struct loop_socket *socket, struct server_tls *certs,
                     const struct settings *s, const char *refusal)
{
    struct tls_context *context = server_tls_context(certs, TLS_FOR_CLIENTS);
    CHECK(context != NULL); /* ensured by config_check() */
    tls->port.shakes_max = (unsigned)(s->max_clients / SHAKES_PART) + 1;
    tls_port_accept(&tls->port, socket, context, s->tls == TLS_REQUIRED ? refusal : NULL);
    tls_context_unref(context);
}

void conn_tls_turn(struct conn_tls *tls)
{
    executor_finish(&tls->owner);
}

void conn_tls_tick(struct conn_tls *tls, struct server_tls *certs)
{
    tls_port_tick(&tls->port);
    struct tls_context *context = certs != NULL ? server_tls_context(certs, TLS_FOR_CLIENTS) : NULL;
    if (context != NULL)
        tls_port_end_revoked(&tls->port, context);
    tls_context_unref(context);
}
