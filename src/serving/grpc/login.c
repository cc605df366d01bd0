/* Authentication. A call runs as the user of its token, else of the client's certificate, else
 * `default` if that needs no password. Clients spread their calls over the nodes, so no node stores
 * a token:
 *
 *   hexadecimal of: be64 expiry in ms | MAC | user's name
 *
 * The MAC is BLAKE2b, keyed by the cluster's secret, of the expiry, the name and the user's
 * passwords. So changing a password invalidates the user's tokens.
 *
 * The hashes that ACL LIST shows must not be enough to make a token. So without a secret, a
 * standalone node generates a key at each start. A member signs with its own random key, and
 * accepts the keys that the other nodes announce in gossip. Without a secret, gossip never leaves
 * the machine. */
#include <sodium/crypto_generichash.h>
#include <sodium/utils.h>

#include "acl/rights.h"
#include "base/mem.h"
#include "cluster/view/cluster_view.h"
#include "command/access/auth.h"
#include "command/access/permit.h"
#include "command/unconfirmed.h"
#include "grpc/private.h"

#define TOKEN_MS         (UINT64_C(24) * 3600 * 1000) /* long, as some clients never renew */
#define MAC_BYTES        16
#define TOKEN_HEAD_BYTES (8 + MAC_BYTES)
#define TOKEN_BYTES_MAX  (TOKEN_HEAD_BYTES + USER_NAME_BYTES_MAX)

#define STARTING_TEXT    "torc: this node is starting"
#define PROTECTED_TEXT                                                                         \
    "torc: no password is set, so only this machine is served: set a password, or switch the " \
    "setting protected-mode off"

static void derive_key(struct slice secret, uint8_t ret_key[GRPC_SECRET_BYTES])
{
    crypto_generichash(ret_key, GRPC_SECRET_BYTES, secret.data, secret.len, NULL, 0);
}

void grpc_login_secret(struct grpc_port *port, struct slice secret, bool is_own)
{
    struct env *env = port->front->shard->env;
    port->secret_is_own = is_own;
    derive_key(secret, port->cluster_secret);
    memcpy(port->standalone_secret, port->cluster_secret, GRPC_SECRET_BYTES);
    for (size_t at = 0; is_own && at < GRPC_SECRET_BYTES; at += 8)
        bytes_put_be64(port->standalone_secret + at, env->ops->random(env));
}

static const uint8_t *signing_key(const struct grpc_port *port)
{
    return cluster_view_clustered(port->front->shard->view) ? port->cluster_secret
                                                            : port->standalone_secret;
}

static void make_mac(const struct grpc_port *port, const uint8_t key[GRPC_SECRET_BYTES],
                     const struct user *u, const uint8_t expiry[8], uint8_t ret_mac[MAC_BYTES])
{
    const struct user *login = users_login(port->front->users, u);
    const char *setting = u == port->front->users->preset ? grpc_settings(port)->password : "";
    if (login != u) /* the cluster's, which is the same at all nodes */
        setting = login->passwords.count > 0 ? login->passwords.at[0].text : "";
    crypto_generichash_state state;
    crypto_generichash_init(&state, key, GRPC_SECRET_BYTES, MAC_BYTES);
    crypto_generichash_update(&state, expiry, 8);
    crypto_generichash_update(&state, (const uint8_t *)u->name, strlen(u->name) + 1);
    for (unsigned i = 0; i < u->passwords.count; i++)
        crypto_generichash_update(&state, (const uint8_t *)u->passwords.at[i].text,
                                  u->passwords.at[i].len + 1);
    if (u->no_password)
        crypto_generichash_update(&state, (const uint8_t *)setting, strlen(setting));
    crypto_generichash_final(&state, ret_mac, MAC_BYTES);
}

/* Whether Authenticate could accept the user. A certificate-only user has no password, and gets no
 * token. */
static bool has_tokens(const struct grpc_port *port, const struct user *u)
{
    if (u == NULL || !u->on)
        return false;
    if (!u->no_password)
        return u->passwords.count > 0;
    return u == port->front->users->preset ||
           grpc_settings(port)->tls_auth_clients_user == TLS_USER_OFF;
}

static bool is_signed_with(const struct grpc_port *port, const uint8_t key[GRPC_SECRET_BYTES],
                           const struct user *u, const uint8_t head[TOKEN_HEAD_BYTES])
{
    uint8_t mac[MAC_BYTES];
    make_mac(port, key, u, head, mac);
    return sodium_memcmp(mac, head + 8, MAC_BYTES) == 0;
}

static bool is_signed_by_peer(const struct grpc_port *port, const struct user *u,
                              const uint8_t head[TOKEN_HEAD_BYTES])
{
    const struct cluster_view *view = port->front->shard->view;
    if (!port->secret_is_own || !cluster_view_clustered(view))
        return false;
    for (unsigned i = 0; i < view->peer_count; i++) {
        const struct cluster_token_key *announced = &view->peers[i].token_key;
        uint8_t key[GRPC_SECRET_BYTES];
        if (!announced->present)
            continue;
        derive_key(slice_make(announced->bytes, sizeof(announced->bytes)), key);
        if (is_signed_with(port, key, u, head))
            return true;
    }
    return false;
}

/* Returns NULL if the token is forged, expired or outdated. */
static const struct user *user_of_token(const struct grpc_port *port, struct slice token)
{
    uint8_t bytes[TOKEN_BYTES_MAX];
    size_t len;
    if (sodium_hex2bin(bytes, sizeof(bytes), (const char *)token.data, token.len, NULL, &len,
                       NULL) < 0 ||
        len <= TOKEN_HEAD_BYTES || bytes_get_be64(bytes) < front_wall_ms(port->front))
        return NULL;
    const struct user *u = users_find(port->front->users,
                                      slice_make(bytes + TOKEN_HEAD_BYTES, len - TOKEN_HEAD_BYTES));
    if (!has_tokens(port, u))
        return NULL;
    bool is_signed =
        is_signed_with(port, signing_key(port), u, bytes) || is_signed_by_peer(port, u, bytes);
    return is_signed ? u : NULL;
}

static void reply_token(struct grpc_call *call, const struct user *u)
{
    uint8_t bytes[TOKEN_BYTES_MAX];
    char text[2 * TOKEN_BYTES_MAX + 1];
    size_t len = strlen(u->name);
    bytes_put_be64(bytes, front_wall_ms(call->port->front) + TOKEN_MS);
    make_mac(call->port, signing_key(call->port), u, bytes, bytes + 8);
    memcpy(bytes + TOKEN_HEAD_BYTES, u->name, len);
    sodium_bin2hex(text, sizeof(text), bytes, TOKEN_HEAD_BYTES + len);
    size_t begun = grpc_reply_begin(call, 0);
    proto_put_bytes(&call->out, 2, slice_str(text));
    grpc_reply_end(call, begun);
    grpc_call_finish(call, GRPC_OK, "");
}

/* --- Authenticate --- */

void grpc_login_take(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const struct front *f = call->port->front;
    const Etcd__Login *login = proto_unpack(&arena, &etcd__login__descriptor, message);
    if (login == NULL) {
        grpc_call_refuse(call, ETCD_ERROR_MALFORMED);
        return;
    }
    const struct slice argv[] = {slice_str("AUTH"), proto_slice(login->user),
                                 proto_slice(login->password)};
    const struct user *u = users_find(f->users, argv[1]);
    if (u == NULL && permit_is_open(f)) { /* the client goes on without a token */
        grpc_call_finish(call, GRPC_FAILED_PRECONDITION,
                         "etcdserver: authentication is not enabled");
        return;
    }
    call->user = u != NULL ? user_ref(u) : NULL;
    pool_ask(&call->client->pools[POOL_LOGINS], &call->asker, NULL, argv, ARRAY_SIZE(argv));
}

/* The token is signed for the user as it was before the password check, so any password change
 * since then invalidates it. */
void grpc_login_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_call *call = container_of(asker, struct grpc_call, asker);
    if (reply->type == RESP_REPLY_ERROR)
        grpc_call_fail(call, reply);
    else if (call->user == NULL)
        grpc_call_finish(call, GRPC_UNAVAILABLE, "torc: the user has just been made: try again");
    else
        reply_token(call, call->user);
}

/* --- other calls --- */

/* Uses a temporary session, which applies the certificate login rules and writes the audit log. */
void grpc_login_certificate(struct grpc_client *client, const char *name)
{
    static const struct session_host_ops unused = {0};
    const struct session_options options = {
        .ops = &unused, .peer = client->peer, .local = client->local, .fd = -1};
    struct session *s = session_create(client->port->front, &options);
    auth_certificate(s, slice_str(name));
    if (s->user != client->port->front->users->preset)
        client->certified = mem_strdup(s->user->name);
    client->provisional = s->provisional_login && s->certificate_refused;
    client->port->provisional |= client->provisional;
    client->closed = s->killed;
    session_free(s);
    if (client->closed)
        client->ops->close(client->host);
}

/* A starting node may not know the newest users, so it lets the client try again. */
static void refuse(struct grpc_call *call, enum grpc_code code, const char *text)
{
    if (unconfirmed_trust(call->port->front) == CLUSTER_STARTING)
        grpc_call_finish(call, GRPC_UNAVAILABLE, STARTING_TEXT);
    else
        grpc_call_finish(call, code, text);
}

/* The header `authorization` may be meant for a proxy. So a client that needs no token is not
 * refused for what it has there. */
static struct slice token_in(const struct grpc_client *client, struct slice value)
{
    static const char bearer[] = "Bearer ";
    bool optional = client->certified != NULL || permit_is_open(client->port->front);
    if (reply_begins(value, bearer))
        value = slice_make(value.data + strlen(bearer), value.len - strlen(bearer));
    return optional && user_of_token(client->port, value) == NULL ? slice_str("") : value;
}

void grpc_login_call(struct grpc_call *call, struct slice token, struct slice authorization)
{
    struct grpc_client *client = call->client;
    const struct front *f = call->port->front;
    const struct user *u = NULL;
    if (token.len == 0 && authorization.len > 0)
        token = token_in(client, authorization);
    if (client->closed) {
        grpc_call_finish(call, GRPC_UNAVAILABLE, "torc: the connection is being closed");
    } else if (!client->peer_local && grpc_settings(call->port)->protected_mode &&
               !auth_needed(f->node)) {
        refuse(call, GRPC_PERMISSION_DENIED, PROTECTED_TEXT);
    } else if (call->method->take == grpc_login_take) {
        if (unconfirmed_trust(f) == CLUSTER_STARTING)
            grpc_call_finish(call, GRPC_UNAVAILABLE, STARTING_TEXT);
        return;
    } else if (token.len > 0) {
        u = user_of_token(call->port, token);
        metrics_add(&call->port->metrics->acl_denied_auth, u == NULL);
        if (u == NULL)
            refuse(call, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
    } else if (client->certified != NULL) {
        u = users_find(f->users, slice_str(client->certified));
        if (u == NULL || !u->on)
            grpc_call_finish(call, GRPC_PERMISSION_DENIED, DENIED_TEXT);
    } else if (permit_is_open(f)) {
        u = f->users->preset;
    } else if (call->method->admits_guests) {
        return;
    } else {
        refuse(call, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
    }
    if (call->finished)
        return;
    call->user = user_ref(u);
    call->provisional = unconfirmed_trust(f) != CLUSTER_CONFIRMED;
    call->port->provisional |= call->provisional;
    client->admitted = true;
}

bool grpc_login_may(const struct grpc_call *call, const struct slice *argv, int argc)
{
    const struct user *u = users_find(call->port->front->users, slice_str(call->user->name));
    const struct command *cmd = command_resolve(argv, argc);
    int arg;
    return u != NULL && u->on && rights_check(u, cmd, argv, argc, &arg) == RIGHTS_YES &&
           permit_etcd_port(call->port->front, u, cmd, argv, argc);
}

static bool may_go_on(const struct grpc_call *call)
{
    bool renews = call->method->call == ETCD_CALL_KEEPALIVE;
    const char *needed = call->waiter != NULL        ? "WRITE"
                         : renews                    ? "FREE"
                         : call->method->streams > 0 ? "EVENTS"
                                                     : "READ";
    const struct slice argv[] = {slice_str("ETCD"), slice_str(needed), slice_str(ETCD_STORE_KEY),
                                 slice_str("1"), slice_str("0")};
    return grpc_login_may(call, argv, ARRAY_SIZE(argv));
}

/* Ends the calls that were admitted only because the user table was stale. A write may be in
 * flight, so the code is UNAVAILABLE. */
static void follow_provisional(struct grpc_port *port, bool confirmed)
{
    const struct users *users = port->front->users;
    bool gained = unconfirmed_users_gained(port->users, users);
    list_foreach (node, &port->clients) {
        struct grpc_client *client = list_entry(node, struct grpc_client, link);
        list_foreach (of_call, &client->calls) {
            struct grpc_call *call = list_entry(of_call, struct grpc_call, link);
            if (call->provisional && !call->finished &&
                !unconfirmed_login_stands(call->user,
                                          users_find(users, slice_str(call->user->name))))
                grpc_call_finish(call, GRPC_UNAVAILABLE,
                                 "torc: the user has changed: log in again");
            call->provisional &= !confirmed;
        }
        if (client->provisional && gained && !client->closed) {
            client->closed = true;
            client->ops->close(client->host);
        }
        client->provisional &= !confirmed;
    }
    port->provisional = !confirmed;
}

void grpc_login_follow(struct grpc_port *port)
{
    bool confirmed = unconfirmed_trust(port->front) == CLUSTER_CONFIRMED;
    if (port->users == port->front->users && !confirmed)
        return;
    if (port->provisional)
        follow_provisional(port, confirmed);
    users_unref(port->users);
    port->users = users_ref(port->front->users);
    list_foreach (node, &port->clients) {
        list_foreach (of_call, &list_entry(node, struct grpc_client, link)->calls) {
            struct grpc_call *call = list_entry(of_call, struct grpc_call, link);
            if (grpc_call_is_lasting(call) && !may_go_on(call))
                grpc_call_finish(call, GRPC_PERMISSION_DENIED, DENIED_TEXT);
        }
    }
}
