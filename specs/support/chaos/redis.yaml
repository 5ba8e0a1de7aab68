# Two Redis servers that save a snapshot a second after a write. They differ in what they do if that fails.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: store}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: store}
spec:
  nodeSelector: {kubernetes.io/hostname: n1}
  # Otherwise the node evicts the pod when its disk is full.
  priorityClassName: system-node-critical
  containers:
  - name: redis
    image: redis:local
    command: [redis-server, --protected-mode, 'no', --dir, /data, --save, 1 1, --stop-writes-on-bgsave-error, 'yes']
    readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: store}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: cache}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: cache}
spec:
  nodeSelector: {kubernetes.io/hostname: n1}
  # Otherwise the node evicts the pod when its disk is full.
  priorityClassName: system-node-critical
  containers:
  - name: redis
    image: redis:local
    command: [redis-server, --protected-mode, 'no', --dir, /data, --save, 1 1, --stop-writes-on-bgsave-error, 'no']
    readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: cache}}]
