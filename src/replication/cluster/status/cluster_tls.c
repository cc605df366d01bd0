#include "cluster/status/cluster_tls.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"
#include "base/utc.h"
#include "cluster/view/cluster_look.h"

#define DATE_CHARS 10 /* length of the date in utc_text() */
#define SPAN_BYTES 32
#define NAMES_MAX  8 /* node names per line */

/* --- certificates --- */

static void count_in(const struct cluster_facts *f, uint64_t node, int64_t expires_s,
                     struct cluster_certificate *first)
{
    if (expires_s < 0)
        return;
    int64_t left_s = expires_s - (int64_t)(f->wall_ms / 1000);
    first->soon += left_s < CLUSTER_CERTIFICATE_SOON_S;
    first->expired += left_s <= 0;
    if (first->expires_s >= 0 && first->expires_s <= expires_s)
        return;
    first->node = node;
    first->expires_s = expires_s;
}

int64_t cluster_certificate_own(const struct node *node)
{
    const struct node_load *own = &node->loads[0];
    if (__atomic_load_n(&own->told_us, __ATOMIC_ACQUIRE) == 0)
        return -1;
    return __atomic_load_n(&own->values[NODE_LOAD_certificate_expires_s], __ATOMIC_RELAXED);
}

struct cluster_certificate cluster_certificate(const struct cluster_facts *f)
{
    unsigned count;
    struct cluster_certificate first = {.expires_s = -1};
    if (!cluster_view_clustered(f->view) || cluster_state_map(f->view->state) == NULL) {
        count_in(f, 0, cluster_certificate_own(f->node), &first);
        first.unusable = __atomic_load_n(&f->node->loads[0].values[NODE_LOAD_certificate_unusable],
                                         __ATOMIC_RELAXED) > 0;
        return first;
    }
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        uint64_t id = members[i]->id;
        count_in(f, id, cluster_load(f, id, NODE_LOAD_certificate_expires_s), &first);
        if (cluster_load(f, id, NODE_LOAD_certificate_unusable) > 0 && first.unusable++ == 0)
            first.unusable_at = id;
    }
    return first;
}

static const char *span_text(int64_t s, char to[SPAN_BYTES])
{
    if (s < 7200)
        snprintf(to, SPAN_BYTES, "%" PRId64 " min", s / 60);
    else if (s < 2 * 86400)
        snprintf(to, SPAN_BYTES, "%" PRId64 " h", s / 3600);
    else
        snprintf(to, SPAN_BYTES, "%" PRId64 " days", s / 86400);
    return to;
}

void cluster_certificate_say(const struct cluster_facts *f, struct buffer *out)
{
    char date[UTC_BYTES], span[SPAN_BYTES];
    struct cluster_certificate first = cluster_certificate(f);
    int64_t left_s = first.expires_s - (int64_t)(f->wall_ms / 1000);
    if (first.expires_s < 0)
        return;
    utc_text((uint64_t)first.expires_s * 1000, date);
    if (first.node != 0)
        buffer_printf(out, "that of %s ", cluster_look_name(f->view, first.node));
    if (left_s <= 0)
        buffer_printf(out, "EXPIRED %s ago", span_text(-left_s, span));
    else
        buffer_printf(out, "expires %sin %s", first.node != 0 ? "first, " : "",
                      span_text(left_s, span));
    buffer_printf(out, " (%.*s)", DATE_CHARS, date);
}

bool cluster_certificate_step(const struct cluster_facts *f, char text[CLUSTER_REASON_BYTES])
{
    char span[SPAN_BYTES], expired[SPAN_BYTES] = "", soon[SPAN_BYTES] = "";
    struct cluster_certificate first = cluster_certificate(f);
    int64_t left_s = first.expires_s - (int64_t)(f->wall_ms / 1000);
    if (first.soon == 0)
        return false;
    unsigned named = first.expired > 1 ? first.expired : 1;
    if (named > 1)
        snprintf(expired, sizeof(expired), ", as %s %u more", named == 2 ? "has" : "have",
                 named - 1);
    if (first.soon > named)
        snprintf(soon, sizeof(soon), ", and %u more soon", first.soon - named);
    snprintf(text, CLUSTER_REASON_BYTES, "renew the certificate of %s%s: it %s%s%s%s",
             first.node != 0 ? "node " : "this node",
             first.node != 0 ? cluster_look_name(f->view, first.node) : "",
             left_s <= 0 ? "has expired" : "expires in ",
             left_s <= 0 ? "" : span_text(left_s, span), expired, soon);
    return true;
}

/* --- links --- */

enum env_tls cluster_tls(const struct cluster_facts *f, struct env *links, uint64_t node)
{
    bool other = node != f->view->self && cluster_look_live(f->view, node);
    return other && links != NULL && links->ops->tls != NULL ? links->ops->tls(links, node)
                                                             : ENV_TLS_FINE;
}

void cluster_plain_say(const struct cluster_facts *f, struct env *links, struct buffer *out)
{
    unsigned count, plain = 0;
    if (!cluster_view_clustered(f->view) || cluster_state_map(f->view->state) == NULL)
        return;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        if (cluster_tls(f, links, members[i]->id) != ENV_TLS_PLAIN)
            continue;
        if (plain++ == 0)
            buffer_printf(out, "between %s and ", cluster_look_name(f->view, f->view->self));
        if (plain <= NAMES_MAX)
            buffer_printf(out, "%s%s", plain > 1 ? ", " : "",
                          cluster_look_name(f->view, members[i]->id));
    }
    if (plain > NAMES_MAX)
        buffer_printf(out, " and %u more", plain - NAMES_MAX);
}
