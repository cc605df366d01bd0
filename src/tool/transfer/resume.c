#include "transfer/resume.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "file/replace.h"

#define SUFFIX  ".torc-import"
#define VERSION 1
/* The offset of a file that was converted to UTF-8 is one of its text, which may be longer. */
#define TEXT_PER_BYTE_MAX 4

static int make_path(const char *file, char path[PATH_MAX], struct failure *failure)
{
    int n = snprintf(path, PATH_MAX, "%s" SUFFIX, file);
    if (n < 0 || n >= PATH_MAX)
        return failure_set(failure, ST_LIMIT, "the name %s is too long.", file);
    return 0;
}

int resume_load(const char *file, struct failure *failure, struct resume_state *ret_state)
{
    char path[PATH_MAX];
    int st = make_path(file, path, failure);
    if (st < 0)
        return st;
    if (access(path, F_OK) < 0 && errno == ENOENT)
        return failure_set(failure, ST_NOTFOUND, "there is no %s to go on from.", path);
    json_error_t error;
    json_t *root = json_load_file(path, 0, &error);
    json_int_t version = 0, bytes, changed, offset, line, stored, failed, keyspace, overwritten = 0;
    const char *server, *options = "?";
    int in_array = 0; /* older builds did not write it */
    if (root == NULL ||
        json_unpack(root, "{s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:s,s:I,s?s,s?b,s?I}", "version", &version,
                    "file_bytes", &bytes, "file_changed_ms", &changed, "offset", &offset, "line",
                    &line, "stored", &stored, "failed", &failed, "server", &server, "keyspace",
                    &keyspace, "options", &options, "in_array", &in_array, "overwritten",
                    &overwritten) < 0 ||
        version != VERSION || offset < 0 || line < 1 || offset > bytes * TEXT_PER_BYTE_MAX) {
        json_decref(root);
        return failure_set(failure, ST_CORRUPT,
                           "%s can't be understood: remove it, and import without --resume.", path);
    }
    struct resume_state state = {
        .file_bytes = (uint64_t)bytes,
        .file_changed_ms = changed,
        .place = {.offset = (uint64_t)offset, .line = (uint64_t)line, .in_array = in_array},
        .stored = (uint64_t)stored,
        .failed = (uint64_t)failed,
        .overwritten = (uint64_t)overwritten,
        .keyspace = (int)keyspace,
    };
    snprintf(state.server, sizeof(state.server), "%s", server);
    snprintf(state.options, sizeof(state.options), "%s", options);
    json_decref(root);
    *ret_state = state;
    return 0;
}

int resume_save(const char *file, const struct resume_state *state, struct failure *failure)
{
    char path[PATH_MAX];
    int st = make_path(file, path, failure);
    if (st < 0)
        return st;
    json_t *root =
        json_pack("{s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:s,s:i,s:s,s:b,s:I}", "version",
                  (json_int_t)VERSION, "file_bytes", (json_int_t)state->file_bytes,
                  "file_changed_ms", (json_int_t)state->file_changed_ms, "offset",
                  (json_int_t)state->place.offset, "line", (json_int_t)state->place.line, "stored",
                  (json_int_t)state->stored, "failed", (json_int_t)state->failed, "server",
                  state->server, "keyspace", state->keyspace, "options", state->options, "in_array",
                  state->place.in_array, "overwritten", (json_int_t)state->overwritten);
    MEM_AUTO char *text = json_dumps(root, JSON_COMPACT);
    int err = text != NULL ? replace_file(path, 0600, slice_str(text)) : EIO;
    json_decref(root);
    return err != 0 ? failure_errno(failure, err, "can't write", path) : 0;
}

void resume_remove(const char *file)
{
    char path[PATH_MAX];
    struct failure ignored;
    if (make_path(file, path, &ignored) == 0)
        unlink(path);
}
