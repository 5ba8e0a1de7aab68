# Each container takes a lock, reads its counter, and increments it once /signals/done exists.
apiVersion: v1
kind: Pod
metadata: {name: holder}
spec:
  volumes: [{name: signals, emptyDir: {}}]
  containers:
  - name: plain
    image: etcd:local
    env: [{name: ETCDCTL_ENDPOINTS, value: 'etcd:2379'}, {name: ETCDCTL_COMMAND_TIMEOUT, value: 30s}]
    command: [etcdctl, lock, --ttl=5, lock-plain, --, sh, -ec]
    args:
    - |
      next=$(expr "$(etcdctl get plain --print-value-only)" + 1)
      echo locked
      until [ -e /signals/done ]; do sleep 0.2; done
      etcdctl put plain $next
      sleep 600
    volumeMounts: [{name: signals, mountPath: /signals}]
  - name: fenced
    image: etcd:local
    env: [{name: ETCDCTL_ENDPOINTS, value: 'etcd:2379'}, {name: ETCDCTL_COMMAND_TIMEOUT, value: 30s}]
    command: [etcdctl, lock, --ttl=5, lock-fenced, --, sh, -ec]
    args:
    - |
      next=$(expr "$(etcdctl get fenced --print-value-only)" + 1)
      echo locked
      until [ -e /signals/done ]; do sleep 0.2; done
      printf 'create("%s") > "0"\n\nput fenced %s\n\n\n' $ETCD_LOCK_KEY $next | etcdctl txn
      sleep 600
    volumeMounts: [{name: signals, mountPath: /signals}]
