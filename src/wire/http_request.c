#include "wire/http_request.h"

#include "base/status.h"

static bool is_alnum(uint8_t c)
{
    return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z');
}

/* RFC 9110, 5.6.2 */
static bool is_token(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (!is_alnum(text.data[i]) && memchr("!#$%&'*+-.^_`|~", text.data[i], 15) == NULL)
            return false;
    return text.len > 0;
}

static bool has_control(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if ((text.data[i] < ' ' && text.data[i] != '\t') || text.data[i] == 0x7f)
            return true;
    return false;
}

/* Consumes the first line, and returns it without its terminator. Returns false if it is
 * incomplete. */
static bool take_line(struct slice *rest, struct slice *ret_line)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->data, '\n', rest->len);
    if (end == NULL)
        return false;
    size_t len = (size_t)(end - rest->data);
    bool cr = len > 0 && end[-1] == '\r';
    *ret_line = slice_make(rest->data, len - cr);
    *rest = slice_make(end + 1, rest->len - len - 1);
    return true;
}

/* Splits *rest at the first `by`. Returns false if there is none. */
static bool take_until(struct slice *rest, char by, struct slice *ret_part)
{
    const uint8_t *at = rest->len == 0 ? NULL : memchr(rest->data, by, rest->len);
    if (at == NULL)
        return false;
    size_t len = (size_t)(at - rest->data);
    *ret_part = slice_make(rest->data, len);
    *rest = slice_make(at + 1, rest->len - len - 1);
    return true;
}

static struct slice trim(struct slice text)
{
    while (text.len > 0 && (text.data[0] == ' ' || text.data[0] == '\t'))
        text = slice_make(text.data + 1, text.len - 1);
    while (text.len > 0 && (text.data[text.len - 1] == ' ' || text.data[text.len - 1] == '\t'))
        text.len--;
    return text;
}

/* Parses "/path?query", or the absolute form for proxies, "http://host/path". */
static int parse_target(struct slice target, struct http_request *r)
{
    static const char scheme[] = "http://";
    size_t skip = sizeof(scheme) - 1;
    if (target.len > skip && strncasecmp((const char *)target.data, scheme, skip) == 0) {
        target = slice_make(target.data + skip, target.len - skip);
        const uint8_t *path = memchr(target.data, '/', target.len);
        size_t len = path == NULL ? target.len : (size_t)(path - target.data);
        r->host = slice_make(target.data, len);
        target = path == NULL ? slice_str("/") : slice_make(path, target.len - len);
    }
    const uint8_t *query = target.len == 0 ? NULL : memchr(target.data, '?', target.len);
    r->path = slice_make(target.data, query == NULL ? target.len : (size_t)(query - target.data));
    return r->path.len > 0 && r->path.data[0] == '/' ? 0 : ST_PROTOCOL;
}

/* Parses the request line. *ret_old is true for HTTP/1.0, which needs no Host. */
static int parse_first(struct slice line, struct http_request *r, bool *ret_old)
{
    struct slice method, target;
    if (has_control(line) || !take_until(&line, ' ', &method) || !is_token(method) ||
        !take_until(&line, ' ', &target) || line.len != 8 || memcmp(line.data, "HTTP/", 5) != 0)
        return ST_PROTOCOL;
    if (memcmp(line.data + 5, "1.", 2) != 0 || line.data[7] < '0' || line.data[7] > '9')
        return ST_VERSION;
    *ret_old = line.data[7] == '0';
    r->head_only = slice_equal(method, slice_str("HEAD"));
    if (!r->head_only && !slice_equal(method, slice_str("GET")))
        return ST_UNSUPPORTED;
    return parse_target(target, r);
}

/* Returns the credentials of "Basic dXNlcjpwYXNz". Other schemes are ignored. */
static struct slice parse_login(struct slice value)
{
    static const char basic[] = "Basic ";
    size_t skip = sizeof(basic) - 1;
    if (value.len <= skip || strncasecmp((const char *)value.data, basic, skip) != 0)
        return slice_make(NULL, 0);
    return trim(slice_make(value.data + skip, value.len - skip));
}

int http_request_parse(struct slice bytes, struct http_request *ret_request)
{
    struct http_request r = {0};
    struct slice rest = bytes, line, name, host = {0};
    bool old = false;
    if (rest.len > HTTP_HEAD_BYTES_MAX)
        rest.len = HTTP_HEAD_BYTES_MAX;
    int unfinished = rest.len == HTTP_HEAD_BYTES_MAX ? ST_LIMIT : ST_AGAIN;
    if (!take_line(&rest, &line))
        return unfinished;
    int st = parse_first(line, &r, &old);
    if (st < 0)
        return st;
    for (;;) {
        if (!take_line(&rest, &line))
            return unfinished;
        if (line.len == 0)
            break;
        if (has_control(line) || !take_until(&line, ':', &name) || !is_token(name))
            return ST_PROTOCOL;
        if (slice_is_word(name, "Authorization"))
            r.login = parse_login(trim(line));
        if (!slice_is_word(name, "Host"))
            continue;
        if (host.data != NULL)
            return ST_PROTOCOL;
        host = trim(line);
    }
    if (host.data == NULL && !old)
        return ST_PROTOCOL;
    if (r.host.data == NULL)
        r.host = host;
    *ret_request = r;
    return 0;
}

/* "127.0.0.1": four numbers, of which the first is 127. */
static bool is_loopback_v4(struct slice host)
{
    unsigned dots = 0, digits = 0;
    if (host.len < 4 || memcmp(host.data, "127.", 4) != 0)
        return false;
    for (size_t i = 0; i < host.len; i++) {
        bool dot = host.data[i] == '.';
        if ((dot && digits == 0) || (!dot && (host.data[i] < '0' || host.data[i] > '9')))
            return false;
        dots += dot;
        digits = dot ? 0 : digits + 1;
    }
    return dots == 3 && digits > 0;
}

bool http_request_host_is_local(struct slice host)
{
    bool bracket = host.len > 0 && host.data[0] == '[';
    const uint8_t *port = host.len == 0 ? NULL : memrchr(host.data, ':', host.len);
    if (port != NULL && (!bracket || port[-1] == ']')) {
        for (const uint8_t *c = port + 1; c < host.data + host.len; c++)
            if (*c < '0' || *c > '9')
                return false;
        host.len = (size_t)(port - host.data);
    }
    return slice_is_word(host, "localhost") || slice_is_word(host, "[::1]") || is_loopback_v4(host);
}
