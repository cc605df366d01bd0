/* What runs commands, by what they do: declared from the table. Those about transactions, sessions
 * and AUTH are in src/commands/command, those on data in src/commands/handlers, all others in
 * src/serving/admin. */
#pragma once

struct call;

void cmd_command(struct call *c);

#define SAME(...)
#define SUB_SAME(...)
#define CONTAINER(...)
#define CMD(name, does, ...)            void cmd_##does(struct call *c);
#define SUB(container, name, does, ...) void cmd_##does(struct call *c);
#include "catalog/commands.def"

/* Binds them all to the table's rows: once, before the first command. (Nothing else would link
 * them into a program.) */
void handlers_register(void);
