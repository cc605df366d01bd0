/* `torc etcd init`: creates the keyspace and the store that the gRPC port serves. Safe to rerun. */
#pragma once

#include "client/args.h"
#include "client/client.h"

int etcd_init_run(const struct args *args, struct client *client); /* returns the exit code */
