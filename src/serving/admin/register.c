#include "call/call_collection.h"
#include "call/handlers.h"
#include "catalog/command.h"

void handlers_register(void)
{
    command_bind(DO_command, cmd_command);
#define SAME(...)
#define SUB_SAME(...)
#define CONTAINER(...)
#define CMD(name, does, ...)            command_bind(DO_##does, cmd_##does);
#define SUB(container, name, does, ...) command_bind(DO_##does, cmd_##does);
#include "catalog/commands.def"
    command_wrap(CMD_NODES, call_collection_run);
}
