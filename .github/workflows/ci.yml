# A pull request or a push to main runs only the gate. The other jobs run nightly, for a tag and on request.
# Each command installs its own dependencies.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The specs need root on Debian 12. containerd's overlayfs cannot use the container's own, so /tmp is a volume.
    container:
      image: node:20-bookworm
      options: --privileged --init
      volumes:
        - /tmp
        - /lib/modules:/lib/modules:ro
    steps:
      # The releases are built from the history. The checkout belongs to another user than the container's.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Nodes load kernel modules with modprobe.
      - run: apt-get update && apt-get install --yes kmod
      # With micromamba, the specs install kubectl, Helm, Prometheus and Traefik, and .ci/run the current LTS of Node.js.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: bash .ci/run

  # It includes the development dependencies, because some of them are bundled into the package.
  audit:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    container: node:20-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: npm audit --package-lock-only --include=dev --audit-level=moderate

  test:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    strategy:
      fail-fast: false
      matrix:
        include:
          # Without KVM, it emulates every instruction.
          - { command: "npm ci && npm run test:machine -- debian-13", minutes: 150 }
          # Each shard takes about 30 minutes, 10 to install and build, and a margin for a slow runner.
          - { command: "npm run test:system -- --shard=1/4", minutes: 75 }
          - { command: "npm run test:system -- --shard=2/4", minutes: 75 }
          - { command: "npm run test:system -- --shard=3/4", minutes: 75 }
          - { command: "npm run test:system -- --shard=4/4", minutes: 75 }
          # The shards run this area on Debian 13's nats-server 2.10.
          - { command: "npm run test:system -- --area=nats-version", minutes: 50, nats: 2.11.17 }
          - { command: "npm run test:system -- --area=nats-version", minutes: 50, nats: 2.12.15 }
          - { command: "npm run test:system -- --area=nats-version", minutes: 50, nats: 2.14.5 }
    name: ${{ matrix.command }} ${{ matrix.nats }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.minutes }}
    # The container and the first steps are those of the gate.
    container:
      image: node:20-bookworm
      options: --privileged --init
      volumes:
        - /tmp
        - /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update && apt-get install --yes kmod
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Debian does not package these versions, so they are the NATS project's own builds.
      - if: matrix.nats
        env:
          VERSION: v${{ matrix.nats }}
        run: |
          name="nats-server-$VERSION-linux-amd64"
          cd "$(mktemp --directory)"
          for file in "$name.tar.gz" SHA256SUMS; do
            curl --fail --location --retry 3 --remote-name \
              "https://github.com/nats-io/nats-server/releases/download/$VERSION/$file"
          done
          sha256sum --check --ignore-missing SHA256SUMS
          tar --extract --file "$name.tar.gz" --directory /opt
          echo "NATS_SERVER=/opt/$name/nats-server" >> "$GITHUB_ENV"
      - run: ${{ matrix.command }}
        env:
          # Neither Debian nor conda-forge has the Java client of NATS.
          JNATS: none
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: system-logs-${{ strategy.job-index }}
          path: out/system
          if-no-files-found: ignore
