# Three separate PostgreSQL servers that differ only in when they sync. They accept any client without a password.
apiVersion: v1
kind: ConfigMap
metadata: {name: postgres}
data:
  start.sh: |
    export PGDATA=/data/postgres
    [ -d $PGDATA ] || initdb --username=postgres --auth=trust
    echo 'host all all all trust' >/tmp/hba.conf
    exec postgres -h 0.0.0.0 -k '' --hba_file=/tmp/hba.conf "$@"
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: default}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: default}
spec:
  securityContext: {runAsUser: 65534}
  containers:
  - name: postgres
    image: postgres:local
    command: [sh, -e, /scripts/start.sh]
    readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1, -U, postgres]}, periodSeconds: 2, timeoutSeconds: 5}
    volumeMounts: [{name: scripts, mountPath: /scripts}, {name: data, mountPath: /data}]
  volumes:
  - {name: scripts, configMap: {name: postgres}}
  - {name: data, persistentVolumeClaim: {claimName: default}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: fsync-off}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: fsync-off}
spec:
  securityContext: {runAsUser: 65534}
  containers:
  - name: postgres
    image: postgres:local
    command: [sh, -e, /scripts/start.sh]
    args: [--fsync=off]
    readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1, -U, postgres]}, periodSeconds: 2, timeoutSeconds: 5}
    volumeMounts: [{name: scripts, mountPath: /scripts}, {name: data, mountPath: /data}]
  volumes:
  - {name: scripts, configMap: {name: postgres}}
  - {name: data, persistentVolumeClaim: {claimName: fsync-off}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: async-commit}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: async-commit}
spec:
  securityContext: {runAsUser: 65534}
  containers:
  - name: postgres
    image: postgres:local
    command: [sh, -e, /scripts/start.sh]
    # With the default delay of 200 ms, a power cut loses fewer rows, and sometimes none.
    args: [--synchronous_commit=off, --wal_writer_delay=10s]
    readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1, -U, postgres]}, periodSeconds: 2, timeoutSeconds: 5}
    volumeMounts: [{name: scripts, mountPath: /scripts}, {name: data, mountPath: /data}]
  volumes:
  - {name: scripts, configMap: {name: postgres}}
  - {name: data, persistentVolumeClaim: {claimName: async-commit}}
