#include "cluster/state/cluster_password.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/number.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "wire/version.h"

#define IN_FORCE   "password"
#define FILES      "password.files"
#define REVOKED    "password.revoked"
#define SETTINGS   3
#define MARK_BYTES sizeof("0123456789abcdef ")

static uint64_t take_number(struct slice *text)
{
    uint64_t value;
    return number_parse_u64(slice_word(text), &value) == 0 ? value : 0;
}

static void take_digest(struct slice text, char to[CLUSTER_DIGEST_BYTES])
{
    struct slice word = slice_word(&text);
    if (word.len < CLUSTER_DIGEST_BYTES)
        cluster_copy_text(to, word);
}

static struct slice setting(const struct cluster_state *s, const char *name)
{
    const char *text = cluster_state_setting(s, name);
    return slice_str(text != NULL ? text : "");
}

struct cluster_passwords cluster_passwords(const struct cluster_state *s)
{
    struct cluster_passwords p = {0};
    struct slice in_force = setting(s, IN_FORCE), files = setting(s, FILES);
    p.epoch = take_number(&in_force);
    p.revoked = take_number(&in_force);
    take_digest(in_force, p.digest);
    p.offerer = take_number(&files);
    p.accepted = take_number(&files);
    p.binding = take_number(&files) != 0;
    take_digest(files, p.files);
    return p;
}

static const char *mark_of(struct slice digest, char to[MARK_BYTES])
{
    snprintf(to, MARK_BYTES, "%016" PRIx64 " ", hash_bytes(0, digest.data, digest.len));
    return to;
}

static bool is_revoked(const struct cluster_state *s, struct slice digest)
{
    char mark[MARK_BYTES];
    return strstr((const char *)setting(s, REVOKED).data, mark_of(digest, mark)) != NULL;
}

/* Makes the setting in any case, so that it has its place. */
static void put_revoked(struct cluster_state *s, struct slice digest)
{
    char text[CLUSTER_VALUE_BYTES_MAX + 1] = "";
    if (digest.len > 0 && !is_revoked(s, digest))
        mark_of(digest, text);
    strncat(text, (const char *)setting(s, REVOKED).data, sizeof(text) - 1 - strlen(text));
    cluster_put_setting(s, slice_str(REVOKED), slice_str(text));
}

static void put(struct cluster_state *s, const struct cluster_passwords *p)
{
    char text[CLUSTER_VALUE_BYTES_MAX + 1];
    snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 " %s", p->epoch, p->revoked, p->digest);
    cluster_put_setting(s, slice_str(IN_FORCE), slice_str(text));
    snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 " %d %s", p->offerer, p->accepted,
             p->binding, p->files);
    cluster_put_setting(s, slice_str(FILES), slice_str(text));
}

uint64_t cluster_password_awaited(const struct cluster_state *s)
{
    const struct cluster_passwords p = cluster_passwords(s);
    if (p.epoch != 0 || p.files[0] == '\0' || cluster_state_member(s, p.offerer) == NULL)
        return 0;
    unsigned at = 0; /* if the members after `accepted` have left, the last one accepts again */
    while (at + 1 < s->member_count && s->members[at].id <= p.accepted)
        at++;
    return s->members[at].id;
}

/* The founders are voters from the start, and become members one by one. */
static bool has_founders(const struct cluster_state *s)
{
    for (unsigned i = 0; i < s->voters.count; i++)
        if (cluster_state_member(s, s->voters.list[i].node) == NULL)
            return false;
    return true;
}

static bool may_offer(const struct cluster_state *s, const struct cluster_passwords *p,
                      const struct cluster_password *c)
{
    bool binding = c->step == PASSWORD_OFFER_BINDING;
    bool differs = !slice_equal(c->digest, slice_str(p->files));
    if (p->epoch != 0 || cluster_state_member(s, c->node) == NULL || !has_founders(s))
        return false;
    if (c->digest.len == 0) /* withdraws the offer */
        return differs && c->node == p->offerer && !p->binding;
    if (cluster_password_awaited(s) == 0 || (binding && !p->binding))
        return true;
    return differs && (c->node == p->offerer || (c->node < p->offerer && binding == p->binding));
}

bool cluster_password_allowed(const struct cluster_state *s, const struct cluster_password *c)
{
    const struct cluster_passwords p = cluster_passwords(s);
    struct slice rest = c->digest;
    bool has_room = cluster_state_setting(s, IN_FORCE) != NULL ||
                    s->setting_count + SETTINGS <= CLUSTER_SETTINGS_MAX;
    if (!(s->features & WIRE_BIT(WIRE_FEATURE_RELEASE)) || !has_room ||
        !cluster_text_ok(c->digest, CONFIG_HASH_BYTES_MAX) ||
        slice_word(&rest).len != c->digest.len)
        return false;
    switch (c->step) {
    case PASSWORD_SET:
        return true;
    case PASSWORD_EDIT:
        return p.epoch != 0 && c->epoch == p.epoch && c->digest.len > 0 &&
               (p.digest[0] == '\0' ||
                (!slice_equal(c->digest, slice_str(p.files)) && !is_revoked(s, c->digest)));
    case PASSWORD_OFFER:
    case PASSWORD_OFFER_BINDING:
        return may_offer(s, &p, c);
    case PASSWORD_ACCEPT:
        return c->node != 0 && c->node == cluster_password_awaited(s) &&
               slice_equal(c->digest, slice_str(p.files));
    default:
        return false;
    }
}

int cluster_do_password(struct cluster_state *s, const struct cluster_password *c,
                        struct cluster_result *result)
{
    if (!cluster_password_allowed(s, c))
        return cluster_refuse(result, ST_AGAIN, "the cluster can't take this password now");
    struct cluster_passwords p = cluster_passwords(s);
    bool offers = c->step == PASSWORD_OFFER || c->step == PASSWORD_OFFER_BINDING;
    bool pending =
        offers || (c->step == PASSWORD_ACCEPT && c->node != s->members[s->member_count - 1].id);
    cluster_begin(s);
    put_revoked(s, slice_str(c->step == PASSWORD_SET ? p.digest : ""));
    if (offers)
        p.offerer = c->node;
    p.binding |= c->step == PASSWORD_OFFER_BINDING;
    p.accepted = c->step == PASSWORD_ACCEPT ? c->node : 0;
    if (c->step == PASSWORD_SET)
        p.revoked = cluster_state_epoch(s);
    else
        cluster_copy_text(p.files, c->digest);
    if (!pending) {
        p.epoch = cluster_state_epoch(s);
        cluster_copy_text(p.digest, c->digest);
    }
    put(s, &p);
    return 0;
}
