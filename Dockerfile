# The image of a machine that runs Troupe, for x64 and arm64. See docs/reference/container-image.md.
# The context is the installed package, or a clone after "npm ci".

# Members need nats-server 2.11 or later, and Debian 13 has 2.10.
FROM docker.io/library/nats:2.15-scratch AS nats

FROM docker.io/library/node:26-trixie-slim AS dependencies
# Without a machine ID, which all containers would share, a node keeps its identity in its state directory.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        busybox-static ca-certificates conntrack containerd containernetworking-plugins crun docker-registry \
        e2fsprogs iproute2 iptables ipvsadm mount nftables openssh-client perl procps restic runc tini xfsprogs \
    && rm -rf /var/lib/apt/lists/* /etc/machine-id
COPY --from=nats /nats-server /usr/local/bin/nats-server
WORKDIR /usr/local/lib/node_modules/troupe

FROM dependencies
COPY . ./
RUN test -f dist/bin/main.js || { echo 'Troupe is not built: run "npm ci" first.' >&2; exit 1; } \
    && chmod +x dist/bin/main.js \
    && ln -s "$PWD/dist/bin/main.js" /usr/local/bin/troupe
# The context of "troupe up --docker" has the installed modules. By default, npm retries a refused certificate for minutes.
RUN test -d node_modules || { \
        cp package.json /tmp \
        && npm pkg delete devDependencies scripts \
        && npm install --ignore-scripts --no-audit --no-fund --no-package-lock \
            --fetch-retries=1 --fetch-retry-mintimeout=1000 --fetch-timeout=60000 \
        && mv /tmp/package.json . \
        && rm -rf /root/.npm; \
    }
WORKDIR /
# containerd cannot mount overlays on the container's own overlay.
VOLUME /var/lib/troupe
# tini reaps the shims of containers that have exited.
ENTRYPOINT ["tini", "-s", "--", "sh", "/usr/local/lib/node_modules/troupe/setup/entrypoint.sh"]
CMD ["troupe", "up"]
