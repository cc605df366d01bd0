#include "cli/follow.h"

#include <stdio.h>

#include <string.h>

#include "base/status.h"
#include "cli/oneshot.h"
#include "client/fields.h"
#include "client/format.h"
#include "client/print.h"
#include "client/quote.h"

bool follow_knows(struct slice command)
{
    return slice_is_word(command, "subscribe") || slice_is_word(command, "psubscribe") ||
           slice_is_word(command, "ssubscribe") || slice_is_word(command, "monitor");
}

static struct slice text_of(const struct resp_reply *reply)
{
    return slice_make(reply->data, reply->len);
}

/* Matches ["message" or "smessage", channel, payload] and ["pmessage", pattern, channel,
 * payload]. */
static bool is_message(const struct resp_reply *reply)
{
    if ((reply->type != RESP_REPLY_ARRAY && reply->type != RESP_REPLY_PUSH) || reply->count < 3)
        return false;
    struct slice kind = text_of(&reply->items[0]);
    return reply->count == 3 ? slice_is_word(kind, "message") || slice_is_word(kind, "smessage")
                             : reply->count == 4 && slice_is_word(kind, "pmessage");
}

static struct resp_reply string_of(struct slice text)
{
    return (struct resp_reply){
        .type = RESP_REPLY_STRING, .data = (uint8_t *)(uintptr_t)text.data, .len = text.len};
}

static void append_json(struct buffer *out, const char *const *names,
                        const struct resp_reply *values, size_t count)
{
    struct resp_reply items[6], map = {.type = RESP_REPLY_MAP, .items = items};
    for (size_t i = 0; i < count; i++) {
        items[map.count++] = string_of(slice_str(names[i]));
        items[map.count++] = values[i];
    }
    format_json(&map, out);
}

/* How the incoming messages are printed. */
struct following {
    void (*append)(struct buffer *out, const struct following *f, const struct resp_reply *reply);
    enum format_mode mode;
    size_t before; /* bytes of a channel's name before the key */
};

/* The name of a channel or an event is untrusted: any publisher can choose it. */
static void append_name(struct buffer *out, enum format_mode mode, struct slice text)
{
    if (mode == FORMAT_TTY)
        quote_append_line(out, text);
    else
        buffer_append_slice(out, text);
}

static void append_line(struct buffer *out, enum format_mode mode, struct slice text)
{
    if (mode == FORMAT_TTY)
        quote_append(out, text);
    else
        buffer_append_slice(out, text);
    buffer_append_str(out, "\n");
}

static void append_message(struct buffer *out, const struct following *f,
                           const struct resp_reply *reply)
{
    static const char *const names[] = {"pattern", "channel", "message"};
    if (f->mode == FORMAT_JSON) {
        append_json(out, names + 4 - reply->count, reply->items + 1, reply->count - 1);
        return;
    }
    append_name(out, f->mode, text_of(&reply->items[reply->count - 2]));
    buffer_append_str(out, f->mode == FORMAT_TTY ? " " : "\t");
    append_line(out, f->mode, text_of(&reply->items[reply->count - 1]));
}

/* The reply is ["pmessage", pattern, "__keyspace@DB__:KEY", event]. */
static void append_event(struct buffer *out, const struct following *f,
                         const struct resp_reply *reply)
{
    static const char *const names[] = {"event", "key"};
    if (reply->count != 4 || reply->items[2].len < f->before)
        return; /* not a keyspace notification */
    struct slice key = text_of(&reply->items[2]), event = text_of(&reply->items[3]);
    key = slice_make(key.data + f->before, key.len - f->before);
    if (f->mode == FORMAT_JSON) {
        append_json(out, names, (struct resp_reply[]){reply->items[3], string_of(key)}, 2);
        return;
    }
    append_name(out, f->mode, event);
    for (size_t at = event.len; f->mode == FORMAT_TTY && at < FOLLOW_EVENT_COLUMNS; at++)
        buffer_append_str(out, " ");
    buffer_append_str(out, f->mode == FORMAT_TTY ? " " : "\t");
    append_line(out, f->mode, key);
}

/* A line of MONITOR, which the server has escaped. */
static void append_monitored(struct buffer *out, enum format_mode mode,
                             const struct resp_reply *reply)
{
    if (mode == FORMAT_JSON) {
        append_json(out, (const char *[]){"line"}, reply, 1);
        return;
    }
    append_name(out, mode, text_of(reply));
    buffer_append_str(out, "\n");
}

static int follow(struct client *client, size_t argc, const struct slice *argv,
                  const struct following *f)
{
    struct failure failure;
    struct resp_reply reply;
    int st = client_connect(client, &failure);
    if (st == 0) {
        connection_set_timeout(client->connection, 0);
        connection_take_pushes(client->connection);
        connection_queue(client->connection, argc, argv);
    }
    while (st == 0 && (st = connection_receive(client->connection, &failure, &reply)) == 0) {
        bool refused = reply.type == RESP_REPLY_ERROR;
        BUFFER_AUTO struct buffer out = {0};
        if (refused)
            oneshot_print(&reply, f->mode, true, false);
        else if (is_message(&reply))
            f->append(&out, f, &reply);
        else if (reply.type == RESP_REPLY_STATUS && !slice_is_word(text_of(&reply), "ok"))
            append_monitored(&out, f->mode, &reply);
        print_buffer(stdout, &out);
        fflush(stdout);
        resp_reply_free(&reply);
        if (refused)
            return CLI_ERROR;
        if (ferror(stdout))
            return CLI_OK; /* the reader has closed the pipe */
    }
    failure_print(&failure);
    return CLI_ERROR;
}

int follow_run(const struct args *args, struct client *client, size_t argc,
               const struct slice *argv)
{
    const struct following f = {.append = append_message, .mode = oneshot_mode(args)};
    return follow(client, argc, argv, &f);
}

/* Checks that the server publishes keyspace notifications (flag K). */
static int check_tells(struct client *client, struct failure *failure)
{
    static const char *const words[] = {"CONFIG", "GET", "notify-keyspace-events"};
    struct resp_reply reply;
    int st = client_call_words(client, failure, &reply, 3, words);
    if (st < 0)
        return st;
    struct slice letters = slice_str("K?"); /* assume so if CONFIG GET is denied */
    if ((reply.type == RESP_REPLY_ARRAY || reply.type == RESP_REPLY_MAP) && reply.count == 2)
        letters = text_of(&reply.items[1]);
    bool tells = letters.len > 1 && memchr(letters.data, 'K', letters.len) != NULL;
    resp_reply_free(&reply);
    return tells ? 0
                 : failure_set(failure, ST_UNSUPPORTED,
                               "the server publishes no keyspace notifications; `CONFIG SET "
                               "notify-keyspace-events KEA` switches them on");
}

void follow_append_literally(struct buffer *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (strchr("*?[]\\", *text) != NULL)
            buffer_append_u8(out, '\\');
        buffer_append_u8(out, (uint8_t)*text);
    }
}

/* Events name a keyspace by its number, if it has one. *ret_number is 0 if none is known. */
static int ask_number(struct client *client, const char *name, struct failure *failure,
                      int *ret_number)
{
    struct resp_reply reply;
    int st = client_call_words(client, failure, &reply, 3,
                               (const char *[]){"KEYSPACE", "LIST", "DETAILS"});
    if (st < 0)
        return st;
    *ret_number = 0;
    for (size_t i = 0; reply.type == RESP_REPLY_ARRAY && i < reply.count; i++)
        if (strcmp(fields_text(&reply.items[i], "name"), name) == 0)
            *ret_number = (int)fields_int(&reply.items[i], "db", 0);
    resp_reply_free(&reply);
    return 0;
}

int follow_watch(const struct args *args, struct client *client)
{
    BUFFER_AUTO struct buffer pattern = {0};
    struct following f = {.append = append_event, .mode = oneshot_mode(args)};
    if (args->output == OUTPUT_AUTO && f.mode == FORMAT_RAW)
        f.mode = FORMAT_JSON;
    struct failure failure;
    int st = check_tells(client, &failure);
    int number = args->keyspace;
    bool named = args->keyspace_name[0] != '\0';
    if (st == 0 && named)
        st = ask_number(client, args->keyspace_name, &failure, &number);
    if (st < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    buffer_append_str(&pattern, "__keyspace@");
    if (named && number == 0)
        buffer_append_str(&pattern, args->keyspace_name);
    else
        buffer_printf(&pattern, "%d", number);
    buffer_append_str(&pattern, "__:");
    f.before = pattern.len;
    follow_append_literally(&pattern, args->operand_count == 1 ? args->operands[0] : "");
    buffer_append_str(&pattern, "*");
    const struct slice argv[] = {slice_str("PSUBSCRIBE"), buffer_slice(&pattern)};
    return follow(client, 2, argv, &f);
}
