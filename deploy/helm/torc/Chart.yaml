apiVersion: v2
name: torc
description: A cluster of Torc, a distributed key-value store for Redis clients
type: application
version: 0.7.0
appVersion: "0.7.0"
