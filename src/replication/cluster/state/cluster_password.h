/* The password of the whole cluster, which takes the place of each node's setting `password`.
 *
 * It is kept as a digest: the setting itself if that is an argon2id hash, else its SHA-256 in
 * hexadecimal, and "" for no password. Two salted hashes of one password count as different.
 *
 * A cluster has none until CONFIG SET gives it one, or its members have agreed:
 *   1. A member that has a password offers it. The offer of a lower id replaces that of a higher.
 *   2. The members accept it in the order of their ids. One that has another password does not,
 *      so the passwords stay per node.
 *   3. The offer comes into force with the last member.
 *
 * A founder's offer is binding: members without a password and joiners accept it, too. Any other
 * offer is not, so one node can't lock the clients of an open cluster out.
 *
 * An edited setting does not bring back one of the last passwords that CONFIG SET has replaced,
 * unless the cluster has none. Three settings of the state hold all this:
 *
 *   password          epoch | revoked | digest
 *   password.files    offerer | accepted | binding | digest
 *   password.revoked  a short hash of each replaced digest, the latest first, as many as fit */
#pragma once

#include "cluster/state/cluster_state.h"
#include "node/config.h"

#define CLUSTER_DIGEST_BYTES (CONFIG_HASH_BYTES_MAX + 1)

/* The steps of CLUSTER_PASSWORD. */
enum cluster_password_step {
    PASSWORD_SET,  /* by CONFIG SET */
    PASSWORD_EDIT, /* by a restart with an edited setting */
    PASSWORD_OFFER,
    PASSWORD_OFFER_BINDING,
    PASSWORD_ACCEPT,
};

struct cluster_passwords {
    uint64_t epoch;   /* of the last change; 0: passwords are per node */
    uint64_t revoked; /* the epoch of the last CONFIG SET; 0: there was none */
    char digest[CLUSTER_DIGEST_BYTES];
    uint64_t offerer;  /* 0: there is no offer */
    uint64_t accepted; /* by all members up to this id */
    bool binding;
    char files[CLUSTER_DIGEST_BYTES]; /* the offer, and later the last edited setting */
};

struct cluster_passwords cluster_passwords(const struct cluster_state *s);
/* The member that has to accept the offer next; 0: no offer is open. */
uint64_t cluster_password_awaited(const struct cluster_state *s);
/* Whether the state would obey the command. */
bool cluster_password_allowed(const struct cluster_state *s, const struct cluster_password *c);
