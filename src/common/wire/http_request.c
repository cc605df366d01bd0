#include "wire/http_request.h"

#include "base/number.h"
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
    r->target = target;
    const uint8_t *query = target.len == 0 ? NULL : memchr(target.data, '?', target.len);
    r->path = slice_make(target.data, query == NULL ? target.len : (size_t)(query - target.data));
    return r->path.len > 0 && r->path.data[0] == '/' ? 0 : ST_PROTOCOL;
}

/* Parses the request line. */
static int parse_first(struct slice line, struct http_request *r, bool any_method)
{
    struct slice method, target;
    if (has_control(line) || !take_until(&line, ' ', &method) || !is_token(method) ||
        !take_until(&line, ' ', &target) || line.len != 8 || memcmp(line.data, "HTTP/", 5) != 0)
        return ST_PROTOCOL;
    if (memcmp(line.data + 5, "1.", 2) != 0 || line.data[7] < '0' || line.data[7] > '9')
        return ST_VERSION;
    r->method = method;
    r->old = line.data[7] == '0';
    r->head_only = slice_equal(method, slice_str("HEAD"));
    if (!any_method && !r->head_only && !slice_equal(method, slice_str("GET")))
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

static int parse_head(struct slice bytes, bool any_method, struct http_request *ret_request)
{
    struct http_request r = {0};
    struct slice rest = bytes, line, name, host = {0};
    if (rest.len > HTTP_HEAD_BYTES_MAX)
        rest.len = HTTP_HEAD_BYTES_MAX;
    int unfinished = rest.len == HTTP_HEAD_BYTES_MAX ? ST_LIMIT : ST_AGAIN;
    if (!take_line(&rest, &line))
        return unfinished;
    int st = parse_first(line, &r, any_method);
    if (st < 0)
        return st;
    r.fields = rest;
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
    if (host.data == NULL && !r.old)
        return ST_PROTOCOL;
    if (r.host.data == NULL)
        r.host = host;
    r.fields.len -= rest.len;
    *ret_request = r;
    return 0;
}

int http_request_parse(struct slice bytes, struct http_request *ret_request)
{
    return parse_head(bytes, false, ret_request);
}

struct slice http_request_field(const struct http_request *request, const char *name)
{
    for (struct slice rest = request->fields, line, found; take_line(&rest, &line);)
        if (take_until(&line, ':', &found) && slice_is_word(found, name))
            return trim(line);
    return slice_str("");
}

int http_request_take(struct slice *rest, struct http_request *ret_request,
                      struct http_body *ret_body)
{
    struct http_request r;
    struct http_body body = {0};
    unsigned lengths = 0;
    int st = parse_head(*rest, true, &r);
    if (st < 0)
        return st;
    for (struct slice fields = r.fields, line, name;
         take_line(&fields, &line) && take_until(&line, ':', &name);) {
        bool coded = slice_is_word(name, "Transfer-Encoding");
        if (!coded && !slice_is_word(name, "Content-Length"))
            continue;
        if (++lengths > 1 || (coded ? !slice_is_word(trim(line), "chunked")
                                    : number_parse_u64(trim(line), &body.left) < 0))
            return ST_PROTOCOL;
        body.next = coded ? HTTP_CHUNK_SIZE : HTTP_BODY_END;
    }
    const uint8_t *end = r.fields.data + r.fields.len;
    *rest = slice_make(end, rest->len - (size_t)(end - rest->data));
    *ret_request = r;
    *ret_body = body;
    return 0;
}

/* Takes a line between chunks. Extensions and trailers are ignored. */
static bool take_chunk_line(struct http_body *body, struct slice line)
{
    size_t i = 0;
    if (body->next == HTTP_TRAILER) {
        body->next = line.len == 0 ? HTTP_BODY_END : HTTP_TRAILER;
        return true;
    }
    if (body->next == HTTP_CHUNK_END) {
        body->next = HTTP_CHUNK_SIZE;
        return line.len == 0;
    }
    for (; i < line.len && i < 16 && isxdigit(line.data[i]); i++)
        body->left = body->left * 16 + (isdigit(line.data[i]) ? line.data[i] - '0'
                                                              : tolower(line.data[i]) - 'a' + 10);
    body->next = body->left > 0 ? HTTP_CHUNK_END : HTTP_TRAILER;
    return i > 0 && (i == line.len || line.data[i] == ';');
}

int http_body_take(struct http_body *body, struct slice *rest, struct slice *ret_part)
{
    for (struct slice line; body->left == 0 && body->next != HTTP_BODY_END;) {
        if (!take_line(rest, &line))
            return rest->len < HTTP_HEAD_BYTES_MAX ? ST_AGAIN : ST_PROTOCOL;
        if (line.data[line.len] != '\r' || has_control(line) || !take_chunk_line(body, line))
            return ST_PROTOCOL;
    }
    if (body->left > 0 && rest->len == 0)
        return ST_AGAIN;
    *ret_part = slice_make(rest->data, body->left < rest->len ? body->left : rest->len);
    *rest = slice_make(rest->data + ret_part->len, rest->len - ret_part->len);
    body->left -= ret_part->len;
    return 0;
}

const char *http_status_text(unsigned status)
{
    static const struct {
        unsigned status;
        const char *text;
    } texts[] = {{200, "OK"},
                 {400, "Bad Request"},
                 {401, "Unauthorized"},
                 {403, "Forbidden"},
                 {404, "Not Found"},
                 {405, "Method Not Allowed"},
                 {408, "Request Timeout"},
                 {409, "Conflict"},
                 {412, "Precondition Failed"},
                 {429, "Too Many Requests"},
                 {431, "Request Header Fields Too Large"},
                 {500, "Internal Server Error"},
                 {501, "Not Implemented"},
                 {504, "Gateway Timeout"},
                 {505, "HTTP Version Not Supported"}};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
        if (texts[i].status == status)
            return texts[i].text;
    return "Service Unavailable";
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
