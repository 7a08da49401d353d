apiVersion: v2
name: holdfast
description: A Redis-protocol server whose acknowledged writes survive a failover
type: application
version: 0.6.0
appVersion: 0.6.0
