# Runs the first tier of tests and each part of the second in parallel. Each command installs its own dependencies.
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
  # It includes the development dependencies, because some of them are bundled into the package.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    container: node:20-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: npm audit --package-lock-only --include=dev --audit-level=moderate

  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { command: bash .ci/run, minutes: 45 }
          - { command: "npm run test:released -- --all", minutes: 35 }
          # Without KVM, it emulates every instruction.
          - { command: "npm ci && npm run test:machine -- debian-13", minutes: 150 }
          # The parts of setup/parts.mjs. Each has 25 minutes, and 10 to install and build.
          - { command: "npm run test:system -- --part=simulation", minutes: 35 }
          - { command: "npm run test:system -- --part=unit", minutes: 35 }
          - { command: "npm run test:system -- --part=ports", minutes: 35 }
          - { command: "npm run test:system -- --part=faults", minutes: 35 }
          - { command: "npm run test:system -- --part=exclusive", minutes: 35 }
          - { command: "npm run test:system -- --part=lab", minutes: 35 }
          - { command: "npm run test:system -- --part=docker", minutes: 35 }
          - { command: "npm run test:system -- --part=members", minutes: 35 }
          - { command: "npm run test:system -- --part=data", minutes: 35 }
          - { command: "npm run test:system -- --part=nodes", minutes: 35 }
          - { command: "npm run test:system -- --part=pods", minutes: 35 }
          - { command: "npm run test:system -- --part=pods --containerd-2", minutes: 35 }
          - { command: "npm run test:system -- --part=api", minutes: 35 }
          - { command: "npm run test:system -- --part=nats", minutes: 35 }
          - { command: "npm run test:system -- --part=package", minutes: 35 }
          - { command: "npm run test:system -- --part=actors", minutes: 35 }
          # Without `nats`, this part runs on Debian 13's nats-server 2.10.
          - { command: "npm run test:system -- --part=nats-version", minutes: 35 }
          - { command: "npm run test:system -- --part=nats-version", minutes: 35, nats: 2.11.17 }
          - { command: "npm run test:system -- --part=nats-version", minutes: 35, nats: 2.12.15 }
          - { command: "npm run test:system -- --part=nats-version", minutes: 35, nats: 2.14.5 }
    name: ${{ matrix.command }} ${{ matrix.nats }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.minutes }}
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
      # With micromamba, the specs install Helm, Prometheus and Traefik, and .ci/run the current LTS of Node.js.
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
