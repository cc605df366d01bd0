#include "transfer/follow/receiver.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "base/number.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "client/retry.h"
#include "transfer/follow/thread.h"
#include "transfer/redis_source.h"

#define ACK_EVERY_MS   100
#define SILENCE_MS_MAX 60000 /* Redis' repl-timeout. A source sends PING every 10 s */
#define SNAPSHOTS_MAX  3     /* each costs the source a fork */
#define GATHER_MS      2     /* a pause after a short read, which makes the next one longer */
#define GATHER_BYTES   16384
#define GETACK         "\nGETACK\r"

static bool take_event(int fd)
{
    eventfd_t count;
    return eventfd_read(fd, &count) == 0;
}

static int request(struct receiver *r, struct client *client)
{
    struct resp_reply reply;
    char offset[NUMBER_TEXT_MAX] = "-1";
    /* Without a version, Valkey 9 refuses to send hashes with field TTLs. Redis rejects that word,
     * but only after it has taken the others. */
    const char *replconf[] = {"REPLCONF", "capa", "eof", "capa", "psync2", "version", "9.1.0"};
    int st = client_call_words(client, &r->failure, &reply, ARRAY_SIZE(replconf), replconf);
    if (st < 0)
        return st;
    if (client_error_is(&reply, "NOPERM") || client_error_is(&reply, "ERR unknown command"))
        st = failure_set(&r->failure, ST_DENIED, "%s", (const char *)reply.data);
    resp_reply_free(&reply);
    if (r->has_snapshot)
        snprintf(offset, sizeof(offset), "%" PRIu64, r->snapshot_offset + r->stream.bytes + 1);
    else
        temp_file_close(&r->snapshot);
    const struct slice psync[] = {slice_str("PSYNC"), slice_str(r->has_snapshot ? r->id : "?"),
                                  slice_str(offset)};
    connection_queue(client->connection, ARRAY_SIZE(psync), psync);
    return st;
}

static int take(struct receiver *r, struct psync *p, struct slice bytes)
{
    struct slice snapshot, stream;
    int st = psync_take(p, bytes, &snapshot, &stream);
    if (st == ST_DENIED &&
        retry_helps(&(struct resp_reply){
            .type = RESP_REPLY_ERROR, .data = (uint8_t *)p->line + 1, .len = strlen(p->line + 1)}))
        return failure_set(&r->failure, ST_CLOSED, "the source is not ready: %s", p->line + 1);
    if (st == ST_DENIED)
        return failure_set(&r->failure, st, "%s", p->line + 1);
    if (st < 0 || (p->stage == PSYNC_STREAM && !p->is_full && !r->has_snapshot))
        return failure_set(&r->failure, ST_PROTOCOL, "the source answers PSYNC with \"%s\".",
                           p->line);
    if (p->is_full && r->has_snapshot && !r->is_connected)
        return failure_set(&r->failure, ST_PROTOCOL,
                           "the source can't continue its stream where the connection broke. It "
                           "has restarted, or its repl-backlog-size is too small.");
    if (p->is_full)
        r->is_accepted = true;
    if (snapshot.len > 0)
        st = temp_file_append(&r->snapshot, snapshot, &r->failure);
    if (st < 0 || p->stage != PSYNC_STREAM)
        return st;
    if (p->id[0] != '\0')
        memcpy(r->id, p->id, sizeof(r->id));
    if (!r->has_snapshot)
        r->snapshot_offset = (uint64_t)p->offset;
    r->is_connected = true;
    r->has_snapshot = true;
    st = temp_file_append(&r->stream, stream, &r->failure);
    /* Only a hint: a GETACK that two reads split is answered with the next regular batch. */
    if (stream.len > 0 && memmem(stream.data, stream.len, GETACK, strlen(GETACK)) != NULL)
        eventfd_write(r->asked_fd, 1);
    return st;
}

static void acknowledge(struct receiver *r, struct connection *connection)
{
    char digits[2][NUMBER_TEXT_MAX];
    uint64_t synced = r->synced, applied = r->applied;
    uint64_t end = r->snapshot_offset + r->stream.bytes;
    if (end == 0)
        applied = 1; /* not the end of an empty stream, and within its first command */
    else if (applied == end && end != r->final)
        applied--;
    const struct slice ack[] = {slice_str("REPLCONF"), slice_str("ACK"),
                                slice_make(digits[0], number_format_u64(digits[0], applied)),
                                slice_str("FACK"),
                                slice_make(digits[1], number_format_u64(digits[1], synced))};
    if (connection_unsent_bytes(connection) == 0)
        connection_queue(connection, ARRAY_SIZE(ack), ack);
}

/* Serves one connection. Returns 0, ST_CLOSED or ST_TIMEOUT if another one is worth a try. */
static int receive(struct receiver *r, struct redis_source *source, struct retry *retry)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct psync p = {0};
    uint64_t heard_ms = now_ms(), acked_ms = 0, received = r->stream.bytes;
    r->must_reconnect = false;
    int st = request(r, &source->client);
    while (st == 0 && r->is_running && !r->must_reconnect) {
        buffer_clear(&bytes);
        st = connection_receive_bytes(source->client.connection, ACK_EVERY_MS, r->answered_fd,
                                      &bytes, &r->failure);
        if (bytes.len > 0) {
            heard_ms = now_ms();
            st = take(r, &p, buffer_slice(&bytes));
        } else if (st == 0 && now_ms() - heard_ms > SILENCE_MS_MAX) {
            st = failure_set(&r->failure, ST_TIMEOUT, "%s has gone silent.", source->name);
        }
        bool is_due = take_event(r->answered_fd) || now_ms() - acked_ms >= ACK_EVERY_MS;
        if (r->is_connected && is_due) {
            acked_ms = now_ms();
            acknowledge(r, source->client.connection);
        } else if (r->is_connected && bytes.len < GATHER_BYTES) {
            poll(&(struct pollfd){.fd = r->answered_fd, .events = POLLIN}, 1, GATHER_MS);
        }
    }
    r->is_connected = false;
    if (p.is_full || r->stream.bytes > received)
        retry->failures = 0;
    if (st == ST_DENIED)
        return failure_set(
            &r->failure, st,
            "%s refuses a replica: %.200s\nIts user needs +psync +replconf. If the provider "
            "forbids "
            "these, stop the writers, and then import without --follow, or import a snapshot "
            "(dump.rdb) from the provider's backups.",
            source->name, r->failure.text);
    if (st < 0 && p.is_full && !r->has_snapshot && ++r->snapshots == SNAPSHOTS_MAX)
        return failure_set(&r->failure, ST_LIMIT,
                           "the snapshot was cut short %d times: %s See the source's log, and its "
                           "client-output-buffer-limit for replicas.",
                           SNAPSHOTS_MAX, r->failure.text);
    return st;
}

static void *run(void *ctx)
{
    struct receiver *r = ctx;
    struct retry retry = {.timeout_ms = r->args->timeout_ms};
    int st = 0;
    while (st == 0 && r->is_running) {
        struct redis_source *source;
        st = redis_source_open(r->url, r->args, ARGS_TIMEOUT_MS, &r->failure, &source);
        bool is_unreachable = st < 0;
        if (st == 0)
            st = receive(r, source, &retry);
        redis_source_close(source);
        if (is_unreachable || st == ST_CLOSED || st == ST_TIMEOUT)
            st = retry_wait(&retry, &r->failure);
    }
    r->has_failed = st < 0;
    return NULL;
}

static void close_events(struct receiver *r)
{
    if (r->asked_fd >= 0)
        close(r->asked_fd);
    if (r->answered_fd >= 0)
        close(r->answered_fd);
}

int receiver_start(struct receiver *r, struct failure *failure)
{
    r->is_running = true;
    r->asked_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    r->answered_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int st = r->asked_fd < 0 || r->answered_fd < 0
                 ? failure_errno(failure, errno, "can't start", "a thread")
                 : thread_start(run, r, failure, &r->thread);
    if (st < 0)
        close_events(r);
    r->is_running = st == 0;
    return st;
}

void receiver_stop(struct receiver *r)
{
    if (!r->is_running)
        return;
    r->is_running = false;
    receiver_acknowledge(r); /* wakes it */
    pthread_join(r->thread, NULL);
    temp_file_close(&r->snapshot);
    temp_file_close(&r->stream);
    close_events(r);
}

bool receiver_wait(struct receiver *r, int wait_ms)
{
    interrupt_poll(&(struct pollfd){.fd = r->asked_fd, .events = POLLIN}, 1, wait_ms);
    return take_event(r->asked_fd);
}

void receiver_acknowledge(struct receiver *r)
{
    eventfd_write(r->answered_fd, 1);
}

void receiver_retract_final(struct receiver *r)
{
    r->final = 0;
    r->must_reconnect = true;
    receiver_acknowledge(r); /* wakes it */
}
