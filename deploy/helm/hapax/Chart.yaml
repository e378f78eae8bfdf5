apiVersion: v2
name: hapax
description: Makes payments, webhooks and queue messages take effect once. The server, the gateway, or both.
home: https://github.com/hapaxkv/hapax
type: application
# tools/version.sh writes both.
version: 0.16.0
appVersion: 0.16.0
