#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "base/check.h"
#include "base/number.h"
#include "base/status.h"
#include "load/load_private.h"

#define MOVES_MAX 8          /* redirects per request */
#define SILENT_NS 100000000  /* a server that owes replies counts as silent after this */
#define GONE_NS   1000000000 /* a server without slots is disconnected if silent this long */

/* --- requests --- */

static void send_later(struct load_thread *t, struct link *link, const struct pending *p)
{
    if (p->asking)
        buffer_append_str(&link->out, "*1\r\n$6\r\nASKING\r\n");
    request_append(&link->out, &p->request, &t->values, &t->random);
    if (!link->dirty)
        t->dirty[t->dirty_count++] = link;
    link->dirty = true;
}

static unsigned owner_of(const struct load_thread *t, const struct pending *p)
{
    if (p->asking)
        return p->importer;
    return atomic_load_explicit(&t->field->owners[p->slot], memory_order_relaxed);
}

/* Sets the request aside, which frees its client for another one. */
static void set_aside(struct load_thread *t, uint32_t client, struct pending *p)
{
    if (p->aside)
        return;
    p->aside = true;
    t->aside++;
    load_put_ready(t, client);
}

void link_ask(struct load_thread *t, uint32_t client, struct pending *p)
{
    unsigned server = 0;
    if (t->field->servers > 1) {
        char key[REQUEST_KEY_BYTES];
        request_key(&p->request, key);
        p->slot = (uint16_t)crc16_slot(key, sizeof(key));
        server = owner_of(t, p);
    }
    if (p->aside || t->servers[server].away) {
        set_aside(t, client, p);
        buffer_append(&t->parked, p, sizeof(*p));
        return;
    }
    struct link *link = &t->links[client * t->field->servers + server];
    CHECK(link->asked - link->answered < t->plan.underway);
    if (link->asked == link->answered)
        link->owes_ns = t->turn_ns;
    link->ring[link->asked++ % t->plan.underway] = *p;
    if (link->state == LINK_UP)
        send_later(t, link, p);
}

void link_ask_parked(struct load_thread *t)
{
    while (t->again_taken < t->again.len && t->ready_out < t->ready_in) {
        struct pending p;
        memcpy(&p, t->again.data + t->again_taken, sizeof(p));
        t->again_taken += sizeof(p);
        p.aside = false;
        t->aside--;
        link_ask(t, t->ready[t->ready_out++ % load_slots(t)], &p);
    }
}

/* --- answers --- */

/* "MOVED slot host:port": another server owns the slot now. "ASK slot host:port": the slot is
 * migrating to that server, which has this key and serves it after ASKING. */
static bool follow_move(struct load_thread *t, struct link *link, struct pending *p)
{
    int64_t slot;
    const char *text = link->reply.error, *space = strchr(text, ' ');
    const char *address = space != NULL ? strchr(space + 1, ' ') : NULL;
    bool asks = strncmp(text, "ASK ", 4) == 0;
    if ((!asks && strncmp(text, "MOVED ", 6) != 0) || address == NULL || p->moves++ == MOVES_MAX ||
        number_parse_i64(slice_make(space + 1, (size_t)(address - space) - 1), &slot) < 0 ||
        slot < 0 || slot >= HASH_SLOTS)
        return false;
    for (unsigned s = 0; s < t->field->servers; s++)
        if (strcmp(t->field->names[s], address + 1) == 0) {
            p->asking = asks;
            p->importer = (uint8_t)s;
            if (asks)
                atomic_store(&t->field->imports[s], true);
            else
                atomic_store(&t->field->owners[slot], (uint8_t)s);
            link_ask(t, link->client, p);
            return true;
        }
    return false;
}

/* Finishes a request that was answered or given up. */
static void end_request(struct load_thread *t, uint32_t client, const struct pending *p,
                        const char *error, uint64_t now_ns)
{
    if (p->op == MIX_INSERT)
        inserts_end(t->field->inserts, p->request.key, error[0] == '\0');
    t->tally.errors[p->op] += error[0] != '\0';
    if (t->tally.error[0] == '\0')
        snprintf(t->tally.error, sizeof(t->tally.error), "%s", error);
    histogram_add(&t->tally.latency_ns[p->op], now_ns - p->due_ns);
    if (p->aside)
        t->aside--;
    else
        load_put_ready(t, client);
}

static void answered(struct load_thread *t, struct link *link, uint64_t now_ns)
{
    /* Skip the reply to ASKING. If ASKING was refused, the request's own reply shows that. */
    link->half = link->ring[link->answered % t->plan.underway].asking && !link->half;
    if (link->half)
        return;
    struct pending p = link->ring[link->answered++ % t->plan.underway];
    bool failed = link->reply.error[0] != '\0';
    if (failed && follow_move(t, link, &p))
        return;
    if (p.request.kind == REQUEST_GET && !failed && !link->reply.nil)
        t->tally.other_size += link->reply.string_bytes != t->plan.value_bytes;
    if (p.op == MIX_MODIFY && p.request.kind == REQUEST_GET && !failed) {
        p.request.kind = REQUEST_SET;
        p.asked_ns = now_ns;
        link_ask(t, link->client, &p);
        return;
    }
    t->tally.missing += link->reply.nil;
    t->tally.in_time[p.op] += now_ns <= atomic_load(&t->field->end_ns);
    end_request(t, link->client, &p, link->reply.error, now_ns);
}

/* --- connections --- */

static void watch(struct load_thread *t, struct link *link, int how)
{
    struct epoll_event event = {.events = EPOLLIN | (link->blocked ? EPOLLOUT : 0),
                                .data.ptr = link};
    CHECK(epoll_ctl(t->epoll, how, link->socket.fd, &event) == 0);
}

static unsigned server_of(const struct load_thread *t, const struct link *link)
{
    return (unsigned)(link - t->links) % t->field->servers;
}

/* Formats an error: the server's name, then `what`. */
static void tell(const struct load_thread *t, unsigned server, const char *what,
                 char ret_error[REPLY_ERROR_BYTES + 1])
{
    const char *name = t->field->names[server];
    snprintf(ret_error, REPLY_ERROR_BYTES + 1, "%.*s %s", REPLY_ERROR_BYTES / 2, name, what);
}

static void lose(struct load_thread *t, struct link *link, const char *how)
{
    char error[REPLY_ERROR_BYTES + 1];
    uint64_t now_ns = load_now_ns();
    tell(t, server_of(t, link), how, error);
    load_socket_close(&link->socket);
    link->socket = (struct load_socket){.fd = -1};
    buffer_clear(&link->out);
    link->sent = link->tail_len = 0;
    link->blocked = link->half = false;
    reply_end_reset(&link->reply);
    pthread_mutex_lock(&t->lock);
    while (link->answered < link->asked && !t->plan.repeats)
        end_request(t, link->client, &link->ring[link->answered++ % t->plan.underway], error,
                    now_ns);
    pthread_mutex_unlock(&t->lock);
    atomic_fetch_sub(&t->connected, 1);
    atomic_store(&link->state, LINK_LOST);
}

/* Activates a newly connected link, and queues the requests that waited for it. */
static void take_up(struct load_thread *t, struct link *link)
{
    atomic_store(&link->state, LINK_UP);
    atomic_fetch_add(&t->connected, 1);
    watch(t, link, EPOLL_CTL_ADD);
    link->owes_ns = t->turn_ns;
    for (uint64_t n = link->answered; n < link->asked; n++)
        send_later(t, link, &link->ring[n % t->plan.underway]);
}

static bool is_overdue(const struct load_thread *t, const struct pending *p, uint64_t now_ns)
{
    return t->plan.patience_ns > 0 && now_ns - p->asked_ns > t->plan.patience_ns;
}

/* Drops an ASK redirect, which may be stale after a wait. It no longer counts in `moves`. */
static void forget_ask(struct pending *p)
{
    p->moves -= p->asking;
    p->asking = false;
}

/* Routes the link's waiting requests again, since their slots may have new owners. */
static void ask_again(struct load_thread *t, struct link *link, uint64_t now_ns)
{
    char error[REPLY_ERROR_BYTES + 1];
    tell(t, server_of(t, link), "could not be reached", error);
    pthread_mutex_lock(&t->lock);
    for (uint64_t n = link->asked - link->answered; n > 0; n--) {
        struct pending p = link->ring[link->answered++ % t->plan.underway];
        forget_ask(&p);
        if (is_overdue(t, &p, now_ns))
            end_request(t, link->client, &p, error, now_ns);
        else
            link_ask(t, link->client, &p);
    }
    pthread_mutex_unlock(&t->lock);
}

static void look_at_link(struct load_thread *t, struct link *link, uint64_t now_ns)
{
    uint8_t state = atomic_load(&link->state);
    if (state == LINK_GIVEN)
        take_up(t, link);
    else if (link->asked == link->answered)
        return;
    else if (state == LINK_LOST)
        ask_again(t, link, now_ns);
    else if (is_overdue(t, &link->ring[link->answered % t->plan.underway], now_ns))
        lose(t, link, "did not answer in time");
}

/* --- unavailable servers of a cluster --- */

/* Returns how long the server has owed a reply and sent nothing. */
static uint64_t silence_ns(const struct load_thread *t, unsigned server, uint64_t now_ns)
{
    uint64_t since_ns = now_ns, heard_ns = t->servers[server].heard_ns;
    for (unsigned i = server; i < t->link_count; i += t->field->servers) {
        const struct link *link = &t->links[i];
        if (link->state == LINK_UP && link->answered < link->asked && link->owes_ns < since_ns)
            since_ns = link->owes_ns;
    }
    return now_ns - (heard_ns > since_ns ? heard_ns : since_ns);
}

/* Updates the server's `away` flag. It stays set while its links hold set-aside requests. */
static void look_at_server(struct load_thread *t, unsigned server, uint64_t now_ns)
{
    uint64_t silent_ns = silence_ns(t, server, now_ns);
    bool silent = silent_ns >= SILENT_NS, up = false, owes = false;
    bool gone = silent_ns >= GONE_NS && !load_owns(t->field, server);
    if (silent)
        atomic_store(&t->field->silent_ns[server], now_ns);
    for (unsigned i = server; i < t->link_count; i += t->field->servers) {
        struct link *link = &t->links[i];
        if (gone && link->state == LINK_UP)
            lose(t, link, "did not answer, and its keys went to other nodes");
        up = up || link->state == LINK_UP;
        for (uint64_t n = link->answered; n < link->asked && t->plan.rate > 0; n++) {
            struct pending *p = &link->ring[n % t->plan.underway];
            if (silent)
                set_aside(t, link->client, p);
            if (!p->aside)
                break; /* set-aside requests come first in the ring */
            owes = true;
        }
    }
    t->servers[server].away = t->plan.rate > 0 && (owes || !up);
}

/* Fails each parked request, queues it for a retry, or leaves it parked. */
static void look_at_parked(struct load_thread *t, uint64_t now_ns)
{
    struct pending *parked = (struct pending *)(void *)t->parked.data;
    char error[REPLY_ERROR_BYTES + 1];
    size_t kept = 0;
    if (t->again_taken > 0) {
        t->again.len -= t->again_taken;
        memmove(t->again.data, t->again.data + t->again_taken, t->again.len);
        t->again_taken = 0;
    }
    pthread_mutex_lock(&t->lock);
    for (size_t i = 0; i < t->parked.len / sizeof(*parked); i++) {
        unsigned server = owner_of(t, &parked[i]);
        if (t->servers[server].away && is_overdue(t, &parked[i], now_ns)) {
            tell(t, server, "could not be reached", error);
            end_request(t, 0, &parked[i], error, now_ns);
        } else if (!t->servers[server].away || parked[i].asking) {
            forget_ask(&parked[i]);
            buffer_append(&t->again, &parked[i], sizeof(*parked));
        } else {
            parked[kept++] = parked[i];
        }
    }
    pthread_mutex_unlock(&t->lock);
    t->parked.len = kept * sizeof(*parked);
}

void link_look_all(struct load_thread *t, uint64_t now_ns)
{
    for (unsigned i = 0; i < t->link_count; i++)
        look_at_link(t, &t->links[i], now_ns);
    if (t->field->servers == 1)
        return;
    for (unsigned server = 0; server < t->field->servers; server++)
        look_at_server(t, server, now_ns);
    look_at_parked(t, now_ns);
}

bool link_any_away(const struct load_thread *t)
{
    for (unsigned server = 0; server < t->field->servers; server++)
        if (t->servers[server].away)
            return true;
    return false;
}

/* There may be many parked requests, so they are scanned only when a server has recovered. */
void link_look_away(struct load_thread *t, uint64_t now_ns)
{
    bool back = false;
    for (unsigned server = 0; server < t->field->servers; server++) {
        if (!t->servers[server].away)
            continue;
        for (unsigned i = server; i < t->link_count; i += t->field->servers)
            look_at_link(t, &t->links[i], now_ns);
        look_at_server(t, server, now_ns);
        back = back || !t->servers[server].away;
    }
    if (back)
        look_at_parked(t, now_ns);
}

/* --- socket I/O --- */

/* Returns where to put received plaintext: after the incomplete line of the previous read. */
static uint8_t *text_room(struct load_thread *t, const struct link *link)
{
    memcpy(t->received, link->tail, link->tail_len);
    return t->received + link->tail_len;
}

/* Parses `bytes` new bytes at text_room(). Returns false if they are not valid replies. */
static bool take_text(struct load_thread *t, struct link *link, size_t bytes, uint64_t now_ns)
{
    size_t len = link->tail_len + bytes, at = 0, used;
    enum reply_state state = REPLY_ENDED;
    t->servers[server_of(t, link)].heard_ns = t->turn_ns;
    pthread_mutex_lock(&t->lock);
    while (state == REPLY_ENDED) {
        state = reply_end_look(&link->reply, t->received + at, len - at, &used);
        at += used;
        if (state == REPLY_ENDED && link->answered == link->asked)
            state = REPLY_BROKEN; /* an unsolicited reply, perhaps the reason for a close */
        if (state == REPLY_ENDED) {
            answered(t, link, now_ns);
            reply_end_reset(&link->reply);
        }
    }
    pthread_mutex_unlock(&t->lock);
    if (state == REPLY_BROKEN)
        return false;
    link->tail_len = len - at;
    memcpy(link->tail, t->received + at, link->tail_len);
    return true;
}

/* Decrypts and parses all received bytes: data left in `tls` would cause no epoll event. */
static bool take_secured(struct load_thread *t, struct link *link, size_t bytes, uint64_t now_ns)
{
    struct tls *tls = link->socket.tls;
    size_t len;
    int st;
    tls_feed(tls, slice_make(t->secured, bytes));
    while ((st = tls_read(tls, text_room(t, link), TLS_RECORD_BYTES, &len)) == 0)
        if (!take_text(t, link, len, now_ns))
            return false;
    if (st == ST_CLOSED)
        lose(t, link, "closed a connection");
    return st == ST_AGAIN || st == ST_CLOSED;
}

void link_receive(struct load_thread *t, struct link *link)
{
    bool secure = link->socket.tls != NULL;
    uint8_t *to = secure ? t->secured : text_room(t, link);
    ssize_t n = recv(link->socket.fd, to, LOAD_RECEIVE_BYTES - (secure ? 0 : link->tail_len), 0);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (n <= 0) {
        lose(t, link, "closed a connection");
    } else if (!(secure ? take_secured : take_text)(t, link, (size_t)n, load_now_ns())) {
        char said[REPLY_ERROR_BYTES + 8];
        snprintf(said, sizeof(said), "said: %s", link->reply.error);
        lose(t, link,
             link->reply.error[0] != '\0' ? said : "answers in no way that Torc or Redis would");
    }
}

void link_flush(struct load_thread *t, struct link *link)
{
    bool was_blocked = link->blocked;
    link->dirty = false;
    if (link->state != LINK_UP)
        return;
    struct tls *tls = link->socket.tls;
    struct slice next;
    link->blocked = false;
    while (!link->blocked &&
           (next = tls_next_out(tls, buffer_slice(&link->out), &link->sent)).len > 0) {
        ssize_t n = send(link->socket.fd, next.data, next.len, MSG_NOSIGNAL);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && errno != EAGAIN) {
            lose(t, link, "closed a connection");
            return;
        }
        link->blocked = n < 0;
        if (n > 0 && tls != NULL)
            tls_sent(tls, (size_t)n);
        else if (n > 0)
            link->sent += (size_t)n;
    }
    if (!link->blocked) {
        buffer_clear(&link->out);
        link->sent = 0;
    }
    if (link->blocked != was_blocked)
        watch(t, link, EPOLL_CTL_MOD);
}
