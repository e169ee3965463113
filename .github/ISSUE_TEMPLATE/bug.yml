name: Bug report
description: Report wrong behavior of a node, a gateway, the command line or the client.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Report a vulnerability in private, on the Security tab. Remove keys and tokens from all that you paste.
  - type: textarea
    id: problem
    attributes:
      label: Problem
      description: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps
      description: The commands or the code that show it. Name the client library and its version.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `diststored --version`, or the commit.
    validations:
      required: true
  - type: dropdown
    id: installation
    attributes:
      label: Installation
      options: [Compose, Helm chart, Debian package, Archive, From source]
    validations:
      required: true
  - type: textarea
    id: cluster
    attributes:
      label: Cluster
      description: The output of `diststore check`, `diststore cluster -o json` and `diststore events`.
      render: text
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: The log of every node around the first symptom. "Debugging" in CONTRIBUTING.md lists more.
      render: text
