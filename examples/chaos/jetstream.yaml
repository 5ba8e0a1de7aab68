# Two separate NATS servers that differ only in sync_interval, which needs nats-server 2.10 or later.
apiVersion: v1
kind: ConfigMap
metadata: {name: nats}
data:
  default.conf: |
    jetstream { store_dir: /data }
  sync-always.conf: |
    jetstream { store_dir: /data, sync_interval: always }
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
  containers:
  - name: nats
    image: nats:local
    command: [nats-server, --config, /etc/nats/default.conf]
    readinessProbe: {tcpSocket: {port: 4222}, periodSeconds: 1}
    volumeMounts: [{name: config, mountPath: /etc/nats}, {name: data, mountPath: /data}]
  volumes:
  - {name: config, configMap: {name: nats}}
  - {name: data, persistentVolumeClaim: {claimName: default}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: sync-always}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: sync-always}
spec:
  containers:
  - name: nats
    image: nats:local
    command: [nats-server, --config, /etc/nats/sync-always.conf]
    readinessProbe: {tcpSocket: {port: 4222}, periodSeconds: 1}
    volumeMounts: [{name: config, mountPath: /etc/nats}, {name: data, mountPath: /data}]
  volumes:
  - {name: config, configMap: {name: nats}}
  - {name: data, persistentVolumeClaim: {claimName: sync-always}}
