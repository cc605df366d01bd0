/* torcd: the server program. Reads settings, then hands over to run/server. */
#include <errno.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

#include "base/build.h"
#include "base/logger.h"
#include "base/status.h"
#include "catalog/command.h"
#include "catalog/missing.h"
#include "file/text_file.h"
#include "host/file_read.h"
#include "host/from_redis.h"
#include "host/log_file.h"
#include "host/password.h"
#include "net/loop_probe.h"
#include "node/config.h"
#include "node/config_pattern.h"
#include "rocks/rocks_verify.h"
#include "run/audit_log.h"
#include "run/server.h"
#include "run/server_tls.h"

#define EXIT_USAGE              64 /* EX_USAGE: a bad setting */
#define EXIT_DAMAGED            65 /* EX_DATAERR: `torc restore` relies on it */
#define PASSWORD_LINE_BYTES_MAX 4096

extern char **environ;

/* jemalloc's, where it is linked. By default what is freed of 8 MiB and more goes back to the
 * system at once, and each long value costs the faults of all its pages again, several times over.
 * So it is kept for some seconds as the rest is, and a thread gives it back when nothing else
 * happens. server_memory_tick() sets a threshold that follows the memory.
 *
 * With transparent_hugepage=always, each arena would round its memory up to huge pages, and the
 * kernel would fill in again what was given back. */
extern const char *malloc_conf;
const char *malloc_conf = "oversize_threshold:0,background_thread:true,thp:never";

static int show(void (*print)(struct buffer *out), const char *heading)
{
    BUFFER_AUTO struct buffer out = {0};
    buffer_append_str(&out, heading);
    print(&out);
    return fwrite(out.data, 1, out.len, stdout) == out.len ? EXIT_SUCCESS : EXIT_FAILURE;
}

static const char usage[] =
    "Usage: torcd [server] [PORT | FILE] [--config FILE] [--SETTING VALUE ...]\n"
    "       torcd --hash-password      (reads standard input, prints the hash)\n"
    "       torcd --verify-table FILE  (checks a .sst or .blob file; 65 if damaged)\n"
    "The Torc key-value server. Settings come from flags, else from the environment\n"
    "(TORC_DATA_DIR=...), else from the file, else they have the value in brackets.\n"
    "The file may be a redis.conf or valkey.conf.\n";

/* The hash of the line on standard input, to be put into the settings. */
static int print_hash(void)
{
    struct buffer password = {0};
    char hash[PASSWORD_HASH_BYTES], why[TEXT_WHY_BYTES] = "no password: the first line is empty";
    if (isatty(STDIN_FILENO))
        fprintf(stderr, "Password (it is shown): ");
    if (text_file_first_line(NULL, PASSWORD_LINE_BYTES_MAX, &password, why) < 0 ||
        password.len == 0) {
        fprintf(stderr, "torcd: --hash-password: %s\n", why);
        return EXIT_USAGE;
    }
    int st = password_hash(buffer_slice(&password), hash);
    buffer_wipe(&password);
    if (st < 0) {
        fprintf(stderr, "torcd: --hash-password: %s\n", status_text(st));
        return EXIT_FAILURE;
    }
    return printf("%s\n", hash) > 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int verify_table(int count, char **paths)
{
    char why[CONFIG_ERROR_BYTES];
    if (count != 1) {
        fprintf(stderr, "torcd: --verify-table takes one FILE, and no settings\n");
        return EXIT_USAGE;
    }
    int st = rocks_verify_table(paths[0], why, sizeof(why));
    if (st == 0)
        return EXIT_SUCCESS;
    fprintf(stderr, "torcd: %s\n", why);
    return st == ST_CORRUPT ? EXIT_DAMAGED : EXIT_FAILURE;
}

/* Signals are waited for by the main thread, and blocked in all others. */
static void signals_prepare(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    sigprocmask(SIG_BLOCK, &set, NULL);
    signal(SIGPIPE, SIG_IGN);
}

static int refuse_file(const struct settings *settings, unsigned index, const char *path, int st)
{
    char where[CONFIG_WHERE_BYTES];
    config_where(settings, index, where);
    log_file_tell("torcd: %scan't open %s %s: %s", where, config_name(index), path,
                  status_text(st));
    bool passes = st == ST_NOSPACE || st == ST_SCARCE || st == ST_NOMEM || st == ST_IO;
    return passes ? EXIT_FAILURE : EXIT_USAGE;
}

/* A renewal may be between its two files. */
static int try_certificates(const struct settings *settings, char error[CONFIG_ERROR_BYTES])
{
    int st = server_tls_try(settings, error);
    if (st == 0)
        return 0;
    sleep(1);
    return server_tls_try(settings, error);
}

/* Before the log's level is set, so that `loglevel warning` does not hide the list. */
static void tell_notes(const struct settings *settings)
{
    const struct config_notes *notes = &settings->notes;
    const char *text = (const char *)notes->ignored.data;
    for (size_t left = notes->ignored.len; left > 0;) { /* as many names as fit into a field */
        const char *cut =
            left >= LOG_VALUE_BYTES_MAX ? memrchr(text, ' ', LOG_VALUE_BYTES_MAX) : NULL;
        size_t len = cut != NULL ? (size_t)(cut - text) : left;
        log_event(LOG_NOTICE, "directives_ignored", "names=%.*s", (int)len, text);
        text += len + (cut != NULL);
        left -= len + (cut != NULL);
    }
    for (size_t at = 0; at < notes->warnings.len; at += strlen(text) + 1) {
        text = (const char *)notes->warnings.data + at;
        log_event(LOG_WARNING, "setting_doubtful", "text=%s", text);
    }
}

/* An unknown name is an error: a mistyped one would leave its command on. */
static int disable_commands(const struct settings *settings, char error[CONFIG_ERROR_BYTES])
{
    for (struct slice rest = slice_str(settings->disabled_commands); rest.len > 0;) {
        struct slice name = slice_word(&rest);
        const struct command *cmd = command_find(name);
        if (cmd != NULL) {
            command_disable(cmd);
        } else if (name.len > 0 && missing_find(NULL, name) == NULL) {
            snprintf(error, CONFIG_ERROR_BYTES,
                     "disabled-commands (rename-command): there is no command '%.*s'. Correct or "
                     "remove the name",
                     (int)name.len, (const char *)name.data);
            return ST_INVALID;
        }
    }
    return 0;
}

static int serve(struct settings *settings, bool is_backup)
{
    char error[CONFIG_ERROR_BYTES] = "", no_io_uring[LOOP_PROBE_BYTES] = "";
    struct server *server;
    if (settings->io_backend != IO_EPOLL)
        (void)loop_probe(no_io_uring); /* here, as the log has a thread */
    int st = log_file_open(settings->log_file);
    if (st < 0) {
        refuse_file(settings, CONFIG_INDEX_log_file, settings->log_file, st);
        return EXIT_FAILURE; /* a service is started again then */
    }
    if (disable_commands(settings, error) < 0 || server_users_try(settings, error) < 0) {
        log_file_tell("torcd: %s", error);
        return EXIT_USAGE;
    }
    from_redis_choose_persistence(settings);
    if (from_redis_refuses(settings))
        return EXIT_USAGE;
    tell_notes(settings);
    logger_set_level((enum log_level)settings->log_level);
    signals_prepare();
    if (settings->audit_log_file[0] != '\0')
        st = audit_log_open(settings->audit_log_file, settings->audit_log_required);
    if (st < 0)
        return refuse_file(settings, CONFIG_INDEX_audit_log_file, settings->audit_log_file, st);
    if (try_certificates(settings, error) < 0) {
        log_file_tell("torcd: %s", error);
        return EXIT_USAGE;
    }
    st = server_start(settings, is_backup, no_io_uring, &server, error);
    if (st < 0) {
        log_file_tell("torcd: %s", error);
        return st == ST_SETTING ? EXIT_USAGE : EXIT_FAILURE;
    }
    int status = server != NULL ? server_run(server) : EXIT_SUCCESS;
#ifdef __SANITIZE_ADDRESS__
    /* Instead of the check at the exit. Work that still waits in a mailbox or for a timer is no
     * leak, but server_free() drops it. */
    __lsan_do_leak_check();
#endif
    server_free(server);
    audit_log_close();
    return status;
}

/* A directory that can't be read may hold the file with the password. */
static int stops_glob(const char *path, int error)
{
    (void)path;
    return error != ENOENT && error != ENOTDIR;
}

static int read_settings(const char *path, size_t max_bytes, char **ret_text, size_t *ret_len)
{
    int st = file_read_whole(path, max_bytes, ret_text, ret_len);
    if (st != ST_NOTFOUND || strpbrk(path, "*?[") == NULL)
        return st;
    glob_t found = {0};
    struct buffer paths = {0};
    int result = glob(path, 0, stops_glob, &found);
    for (size_t i = 0; result == 0 && i < found.gl_pathc; i++)
        buffer_append(&paths, found.gl_pathv[i], strlen(found.gl_pathv[i]) + 1);
    globfree(&found);
    *ret_text = (char *)paths.data;
    *ret_len = paths.len;
    return result == 0 || result == GLOB_NOMATCH ? CONFIG_READ_MATCHES : ST_DENIED;
}

extern const char torc_build_name[]; /* written by tools/build-name */

int main(int argc, char **argv)
{
    build_set(torc_build_name);
    if (argc > 1 && strcmp(argv[1], "--verify-table") == 0)
        return verify_table(argc - 2, argv + 2);
    char error[CONFIG_ERROR_BYTES];
    struct config_request request;
    struct settings *settings = settings_new();
    int status;
    int st = config_load(settings, argc, argv, environ, read_settings, &request, error);
    config_flags_hide(argc, argv);
    if (st < 0) {
        log_file_tell("torcd: %s", error);
        status = EXIT_USAGE;
    } else if (request.version) {
        status = printf("torcd %s\n", TORC_VERSION) > 0 ? EXIT_SUCCESS : EXIT_FAILURE;
    } else if (request.markdown) {
        status = show(config_markdown, "");
    } else if (request.hash_password) {
        status = print_hash();
    } else if (request.help) {
        status = show(config_help, usage);
    } else {
        status = serve(settings, request.backup);
    }
    settings_unref(settings);
    log_file_wait();
    return status;
}
