{{- $stored := lookup "v1" "Secret" .Release.Namespace "db" }}
{{- $labels := dict "revision" (toString .Release.Revision) | toJson }}
apiVersion: v1
kind: Secret
metadata: { name: db, labels: {{ $labels }} }
data: { PGPASSWORD: {{ dig "data" "PGPASSWORD" (randAlphaNum 24 | b64enc) $stored }} }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data, labels: {{ $labels }} }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: Service
metadata: { name: db, labels: {{ $labels }} }
spec: { selector: { app: db }, ports: [{ port: 5432 }] }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, labels: {{ $labels }} }
spec:
  serviceName: db
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      securityContext: { runAsUser: 33, runAsGroup: 33 }
      containers:
        - name: postgres
          image: busybox
          envFrom: [{ secretRef: { name: db } }]
          env: [{ name: PATH, value: '/bin:{{ .Values.programs }}' }, { name: PGDATA, value: /data/pg }]
          command:
            - sh
            - -ec
            - |
              if [ ! -e $PGDATA ]; then
                mktemp /runs/initdb-XXXXXX
                echo $PGPASSWORD | initdb -U billing -A scram-sha-256 --pwfile /dev/stdin -N
              fi
              exec postgres -h 0.0.0.0 -k ''
          readinessProbe: { tcpSocket: { port: 5432 }, periodSeconds: 2 }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: runs, mountPath: /runs }
            - { name: usr, mountPath: /usr, readOnly: true }
            - { name: usr, mountPath: /lib, subPath: lib, readOnly: true }
            - { name: usr, mountPath: /lib64, subPath: lib64, readOnly: true }
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data } }
        - { name: runs, hostPath: { path: {{ .Values.runs }} } }
        - { name: usr, hostPath: { path: /usr } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: seed, labels: {{ $labels }} }
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: seed
          image: busybox
          command: [/bin/mktemp, /runs/seed-XXXXXX]
          volumeMounts: [{ name: runs, mountPath: /runs }]
      volumes: [{ name: runs, hostPath: { path: {{ .Values.runs }} } }]
