# A Redis primary, its replica, and three Sentinels that promote the replica if the primary is silent for 5 s.
apiVersion: v1
kind: Service
metadata: {name: primary}
spec: {selector: {role: primary}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Pod
metadata: {name: primary, labels: {app: redis, role: primary}}
spec:
  containers:
  - name: redis
    image: redis:local
    command: [redis-server, --protected-mode, 'no', --repl-diskless-sync-delay, '0']
    readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
---
apiVersion: v1
kind: Pod
metadata: {name: replica, labels: {app: redis}}
spec:
  containers:
  - name: redis
    image: redis:local
    command: [redis-server, --protected-mode, 'no', --replicaof, $(PRIMARY_SERVICE_HOST), '6379']
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: sentinel}
spec:
  replicas: 3
  selector: {matchLabels: {role: sentinel}}
  template:
    metadata: {labels: {app: redis, role: sentinel}}
    spec:
      containers:
      - name: sentinel
        image: redis:local
        command: [sh, -ec]
        args:
        - |
          until timeout 2 redis-cli -h $PRIMARY_SERVICE_HOST info replication | grep state=online; do sleep 1; done
          cat >/tmp/sentinel.conf <<END
          sentinel monitor main $PRIMARY_SERVICE_HOST 6379 2
          sentinel down-after-milliseconds main 5000
          sentinel failover-timeout main 10000
          END
          exec redis-server /tmp/sentinel.conf --sentinel
        readinessProbe:
          exec: {command: [sh, -c, "redis-cli -p 26379 info sentinel | grep 'slaves=1,sentinels=3'"]}
          periodSeconds: 2
          timeoutSeconds: 5
