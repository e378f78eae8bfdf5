name: Bug report
description: Hapax does not do what its manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        **This report is public.** Remove passwords, signing secrets and customers' data from all that you paste.
        If a client can get another caller's response, make an operation run twice, or forge a webhook, follow
        [the security policy](https://github.com/hapaxkv/hapax/blob/main/SECURITY.md) instead.
  - type: textarea
    id: what-happened
    attributes:
      label: What happened, and what did you expect?
      description: Say so first if an operation ran twice, or if a record or an event was lost.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps
      description: The commands or the smallest program that shows it. Was there a restart, an outage, an upgrade or a restore before?
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: The output of `hapax version`, and your operating system. For a client library, also its version and those of your language, Redis client and framework.
      render: text
    validations:
      required: true
  - type: dropdown
    id: store
    attributes:
      label: Store
      options:
        - The gateway's embedded store
        - One Hapax server
        - Three or more nodes
        - Several groups of nodes
        - PostgreSQL
        - Something else
    validations:
      required: true
  - type: textarea
    id: settings
    attributes:
      label: Settings
      description: The flags, `gateway.yaml` or `hapax.conf`, without secrets.
      render: text
  - type: textarea
    id: log
    attributes:
      label: Log
      description: The lines from that time. For one operation, add the output of `hapax ops show`, without the stored response. For damaged files, add that of `hapax server check DIR`.
      render: text
