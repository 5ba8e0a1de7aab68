# Three members in privileged containers: "docker compose up --wait". See docs/reference/container-image.md#three-members.
name: troupe

x-member: &member
  image: troupe
  pull_policy: never
  privileged: true
  restart: unless-stopped
  stop_grace_period: 690s
  # It passes while all members are healthy.
  healthcheck:
    test: test -e /var/lib/troupe/dev/kubeconfig && exec troupe member list
    interval: 30s
    start_period: 10m

# Members know each other by the names of their services, so their addresses may change.
x-joining-member: &joining-member
  <<: *member
  depends_on: [m1]
  command:
    - bash
    - -c
    - |
      until [ -s /invitation/token ]; do sleep 1; done
      exec troupe up --join --token-file /invitation/token \
        --listen $$HOSTNAME:4222 --api-listen $$HOSTNAME:6443 --wait 10m ${TROUPE_FLAGS:-}

services:
  m1:
    <<: *member
    build: ../..
    hostname: m1
    volumes: ["m1:/var/lib/troupe", "invitation:/invitation"]
    ports: ["127.0.0.1:6441:6443", "127.0.0.1:14221:4222", "127.0.0.1:8081:30080"]
    # After its first start, m1 invites the other two.
    command:
      - bash
      - -c
      - |
        until [ -s /invitation/token ]; do
          sleep 2
          [ -e /var/lib/troupe/dev/kubeconfig ] && troupe get node m1 2>/dev/null | grep -qw Ready &&
            troupe member invite | grep -o 'troupe1\.[^ ]*' >/invitation/token
        done &
        exec troupe up --listen m1:4222 --api-listen m1:6443 --wait 10m ${TROUPE_FLAGS:-}
  m2:
    <<: *joining-member
    hostname: m2
    volumes: ["m2:/var/lib/troupe", "invitation:/invitation:ro"]
    ports: ["127.0.0.1:6442:6443", "127.0.0.1:14222:4222", "127.0.0.1:8082:30080"]
  m3:
    <<: *joining-member
    hostname: m3
    volumes: ["m3:/var/lib/troupe", "invitation:/invitation:ro"]
    ports: ["127.0.0.1:6443:6443", "127.0.0.1:14223:4222", "127.0.0.1:8083:30080"]

volumes:
  m1:
  m2:
  m3:
  invitation:
