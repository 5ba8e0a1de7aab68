# Runs the same commands as .ci/run, in parallel. Each command installs its own dependencies.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
          cache: npm
      - run: npm test

  system:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The specs need root on Debian 12. containerd's overlayfs cannot use the container's own, so /tmp is a volume.
    container:
      image: node:20-bookworm
      options: --privileged --init
      volumes:
        - /tmp
        - /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v4
      # The specs install Helm, Prometheus and Traefik with micromamba.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: npm run test:system
