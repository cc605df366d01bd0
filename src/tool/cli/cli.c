#include "cli/cli.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/oom.h"
#include "cli/args_parse.h"
#include "cli/oneshot.h"
#include "cli/quit_key.h"
#include "cli/repl.h"
#include "cli/secrets.h"
#include "cli/verbs.h"
#include "client/client.h"
#include "client/options.h"

static void warn_of_unused(const struct args *args)
{
    option_set unused = args->given & verbs_unused_options(args->action);
    options_warn_unused(unused, OPTION_KEYSPACE, "on this command, which covers all keyspaces");
    options_warn_unused(unused, OPTION_CONSISTENCY,
                        "on this command, which reads and writes no key of a quorum keyspace");
    if (args->output == OUTPUT_JSON || args->output == OUTPUT_TTY)
        options_warn_unused(args->given, OPTION_NO_NEWLINE, "on formatted replies: use --raw");
    if (args->secure.cert_file == NULL)
        options_warn_unused(args->given, OPTION_KEY, "without --cert");
    if (args->secure.insecure)
        options_warn_unused(args->given, OPTION_CACERT,
                            "on which servers are trusted: --insecure trusts all");
}

static int run(const struct args *args)
{
    struct client client = {
        .address = args->servers.items[0],
        .servers = &args->servers,
        .secure = args->secure,
        .user = args->user,
        .password = args->password,
        .keyspace = args->keyspace,
        .protocol = args->protocol,
        .timeout_ms = args->timeout_ms,
    };
    memcpy(client.keyspace_name, args->keyspace_name, sizeof(client.keyspace_name));
    client_set_level(&client, args->consistency != NULL ? args->consistency : "default");
    int code = CLI_OK;
    switch (args->action) {
    case ARGS_HELP:
        args_print_help(args, stdout);
        break;
    case ARGS_VERSION:
        puts("torc " TORC_VERSION);
        break;
    case ARGS_COMMAND:
        code = oneshot_run(args, &client);
        break;
    case ARGS_IMPORT:
    case ARGS_EXPORT:
    case ARGS_RESTORE:
    case ARGS_WATCH:
    case ARGS_BENCH:
    case ARGS_BACKUP:
    case ARGS_CLUSTER:
    case ARGS_ETCD:
    case ARGS_TOP:
    case ARGS_CERTS:
        code = verbs_run(args, &client);
        break;
    case ARGS_INTERACTIVE:
        code = repl_run(args, &client);
        break;
    }
    client_disconnect(&client);
    return code;
}

static void on_out_of_memory(size_t bytes)
{
    quit_key_disable();
    fflush(stdout);
    fprintf(stderr,
            "torc: out of memory: the system refused %zu bytes. Raise this process's limit "
            "(`ulimit -v`), or handle less data at once.\n",
            bytes);
    _exit(CLI_ERROR);
}

int cli_main(int argc, char **argv)
{
    struct failure failure;
    struct args args;
    oom_handler = on_out_of_memory;
    MEM_AUTO char **words = secrets_hide(argc, argv);
    if (args_parse(argc, words, &failure, &args) < 0) {
        failure_print(&failure);
        return CLI_ERROR;
    }
    warn_of_unused(&args);
    int code = run(&args);
    args_free(&args);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        failure_errno(&failure, errno, "can't write", "the standard output");
        failure_print(&failure);
        return CLI_ERROR;
    }
    return code;
}
