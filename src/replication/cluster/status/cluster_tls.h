/* TLS status: certificate expiry of all nodes, and which of this node's links are unencrypted.
 *
 * Each node reports its certificate's expiry to the others (node/load.h). The functions also work
 * on a standalone node, which has no links. */
#pragma once

#include "cluster/status/cluster_health.h"

#define CLUSTER_CERTIFICATE_SOON_S (14 * 86400) /* advise renewal this long before expiry */

/* The certificate that expires first. */
struct cluster_certificate {
    uint64_t node;        /* the node that has it; 0: this standalone node */
    int64_t expires_s;    /* Unix time; -1: no node is known to have a certificate */
    unsigned soon;        /* nodes whose certificates expire soon or have expired */
    unsigned expired;     /* nodes whose certificates have expired */
    unsigned unusable;    /* nodes that can't load their certificate files */
    uint64_t unusable_at; /* the first of those, like `node` */
};
struct cluster_certificate cluster_certificate(const struct cluster_facts *f);
int64_t cluster_certificate_own(const struct node *node); /* local expiry time; -1: none */

/* Appends text like "that of n2 expires first, in 88 days (2027-03-20)", or nothing if there is no
 * certificate. */
void cluster_certificate_say(const struct cluster_facts *f, struct buffer *out);
/* Writes advice like "renew the certificate of node n2: it expires in 3 days". Returns false if no
 * certificate expires soon. */
bool cluster_certificate_step(const struct cluster_facts *f, char text[CLUSTER_REASON_BYTES]);

/* Returns the TLS state of the links to `node`; ENV_TLS_FINE unless it is another live member. */
enum env_tls cluster_tls(const struct cluster_facts *f, struct env *links, uint64_t node);
/* Appends the unencrypted links, if any: "between n1 and n2, n3". */
void cluster_plain_say(const struct cluster_facts *f, struct env *links, struct buffer *out);
