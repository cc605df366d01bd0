#include "run/http/http_login.h"

#include <sodium.h>
#include <stdlib.h>

#include "acl/rights.h"
#include "base/base64.h"
#include "base/logger.h"
#include "base/mem.h"
#include "command/access/auth.h"
#include "host/login_pause.h"
#include "net/os.h"
#include "run/server_private.h"

#define KNOWN      8 /* cached logins; the oldest is evicted */
#define HASH_BYTES crypto_generichash_BYTES

struct known {
    uint8_t hash[HASH_BYTES];
    enum login result; /* LOGIN_NONE: the slot is empty */
};

struct http_login {
    struct server *server;
    uint8_t key[crypto_generichash_KEYBYTES];
    struct known known[KNOWN];
    unsigned next;
    struct login_pause pause;
};

struct http_login *http_login_create(struct server *server)
{
    struct http_login *l = mem_zalloc(sizeof(*l));
    l->server = server;
    randombytes_buf(l->key, sizeof(l->key));
    return l;
}

void http_login_free(struct http_login *l)
{
    free(l);
}

/* The cache key covers all that the result depends on. So a change of this user's rules invalidates
 * the entry, and a change of other users does not. */
static void hash_login(const struct http_login *l, const struct users *users, const struct user *u,
                       struct slice login, uint8_t ret_hash[HASH_BYTES])
{
    BUFFER_AUTO struct buffer rules = {0};
    const struct settings *s = __atomic_load_n(&l->server->shared.node->settings, __ATOMIC_ACQUIRE);
    crypto_generichash_state state;
    crypto_generichash_init(&state, l->key, sizeof(l->key), HASH_BYTES);
    crypto_generichash_update(&state, (const uint8_t *)&login.len, sizeof(login.len));
    crypto_generichash_update(&state, login.data, login.len);
    crypto_generichash_update(&state, (const uint8_t *)s->password, strlen(s->password) + 1);
    if (u != NULL)
        user_text(u, &rules);
    if (users->shared != NULL)
        user_text(users->shared, &rules);
    crypto_generichash_update(&state, rules.data, rules.len);
    crypto_generichash_final(&state, ret_hash, HASH_BYTES);
}

static bool may_run(const struct user *u, const struct slice *argv, int argc)
{
    int arg;
    return rights_check(u, command_resolve(argv, argc), argv, argc, &arg) == RIGHTS_YES;
}

static enum login judge(const struct http_login *l, const struct users *users, struct slice name,
                        struct slice password)
{
    const struct slice status[] = {slice_str("status")};
    const struct slice list[] = {slice_str("keyspace"), slice_str("list")};
    const struct slice info[] = {slice_str("keyspace"), slice_str("info"), slice_str("0")};
    const struct user *u = auth_user(l->server->shared.node, users, name, password);
    if (u == NULL)
        return LOGIN_NONE;
    if (!may_run(u, status, 1))
        return LOGIN_DENIED;
    return may_run(u, list, 2) && may_run(u, info, 3) ? LOGIN_RIGHT : LOGIN_LIMITED;
}

static enum login look(struct http_login *l, const struct users *users, struct slice text,
                       const struct http_reader *reader, const struct user **ret_named)
{
    const struct node *node = l->server->shared.node;
    BUFFER_AUTO struct buffer login = {0};
    uint8_t hash[HASH_BYTES];
    bool open = auth_known(node) && !auth_needed(node); /* no password is configured */
    if (open || text.data == NULL || base64_decode(text, &login) < 0)
        return LOGIN_NONE;
    const uint8_t *colon = login.len > 0 ? memchr(login.data, ':', login.len) : NULL;
    if (colon == NULL)
        return LOGIN_NONE;
    size_t name_len = (size_t)(colon - login.data);
    struct slice name = slice_make(login.data, name_len);
    *ret_named = users_find(users, name);
    hash_login(l, users, *ret_named, buffer_slice(&login), hash);
    for (unsigned i = 0; i < KNOWN; i++)
        if (l->known[i].result != LOGIN_NONE &&
            sodium_memcmp(hash, l->known[i].hash, HASH_BYTES) == 0)
            return l->known[i].result;
    if (login_pause_waits(&l->pause, &reader->address, os_mono_us()))
        return LOGIN_WAITS;
    enum login result = judge(l, users, name, slice_make(colon + 1, login.len - name_len - 1));
    if (result == LOGIN_NONE) {
        char address[PEER_ADDRESS_TEXT_BYTES];
        login_pause_begin(&l->pause, &reader->address, os_mono_us());
        peer_address_host(&reader->address, address);
        if (*ret_named == NULL)
            name = slice_str(USERS_UNKNOWN);
        log_event(LOG_WARNING, "http_login_failed", "user=%.*s address=%s", (int)name.len,
                  (const char *)name.data, address);
        return LOGIN_NONE;
    }
    struct known *known = &l->known[l->next++ % KNOWN];
    memcpy(known->hash, hash, HASH_BYTES);
    known->result = result;
    return result;
}

enum login http_login(struct http_login *l, struct slice text, const struct http_reader *reader,
                      struct user **ret_user)
{
    const struct user *named = NULL;
    struct users *users = server_users_now(l->server);
    enum login result = look(l, users, text, reader, &named);
    if (result == LOGIN_RIGHT || result == LOGIN_LIMITED)
        *ret_user = user_ref(named);
    users_unref(users);
    return result;
}
