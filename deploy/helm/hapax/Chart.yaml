apiVersion: v2
name: hapax
description: Makes payments, webhooks and queue messages take effect once. The server, the gateway, or both.
home: https://github.com/hapaxkv/hapax
type: application
# make release replaces both.
version: 0.0.0
appVersion: latest
