# The shop of bad-week.spec.ts: a web server on every node, and PostgreSQL. Both use this computer's programs.
# The spec replaces $BIN, $STARTS and $REPOSITORY.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  serviceName: db
  selector: { matchLabels: { app: db } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
  template:
    metadata: { labels: { app: db } }
    spec:
      securityContext: { runAsUser: 33, runAsGroup: 33 }
      nodeSelector: { database: allowed }
      containers:
        - name: postgres
          image: busybox
          env: [{ name: PATH, value: '/bin:$BIN' }, { name: PGDATA, value: /data/pg }]
          command:
            - sh
            - -ec
            - |
              if [ ! -e $PGDATA ]; then
                mktemp /empty-starts/XXXXXX
                initdb -U shop -A trust -N
                echo 'host all all all trust' >> $PGDATA/pg_hba.conf
                echo 'CREATE TABLE orders (id int PRIMARY KEY)' | postgres --single postgres
              fi
              exec postgres -h 0.0.0.0 -k ''
          readinessProbe: { tcpSocket: { port: 5432 }, periodSeconds: 2 }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: empty-starts, mountPath: /empty-starts }
            - { name: usr, mountPath: /usr, readOnly: true }
            - { name: usr, mountPath: /lib, subPath: lib, readOnly: true }
            - { name: usr, mountPath: /lib64, subPath: lib64, readOnly: true }
      volumes: [{ name: usr, hostPath: { path: /usr } }, { name: empty-starts, hostPath: { path: $STARTS } }]
---
apiVersion: v1
kind: Service
metadata: { name: db }
spec: { selector: { app: db }, ports: [{ port: 5432 }] }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: httpd
          image: busybox
          env: [{ name: PATH, value: /bin }, { name: PGCONNECT_TIMEOUT, value: '10' }]
          command:
            - sh
            - -ec
            - |
              mkdir -p /www/cgi-bin
              echo shop > /www/index.html
              cat > /www/cgi-bin/sql <<'END'
              #!/bin/sh
              echo Content-Type: text/plain
              echo
              $BIN/psql -h db.shop.svc.cluster.local. -U shop -Atc "`httpd -d "$QUERY_STRING"`" postgres 2>&1
              END
              chmod +x /www/cgi-bin/sql
              exec httpd -f -h /www -p 0.0.0.0:80
          readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 2 }
          volumeMounts:
            - { name: usr, mountPath: /usr, readOnly: true }
            - { name: usr, mountPath: /lib, subPath: lib, readOnly: true }
            - { name: usr, mountPath: /lib64, subPath: lib64, readOnly: true }
      volumes: [{ name: usr, hostPath: { path: /usr } }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ port: 80 }] }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec:
  ingressClassName: traefik
  rules:
    - host: shop.example.com
      http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: web, port: { number: 80 } } } }
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: offsite
  annotations: { snapshot.storage.kubernetes.io/is-default-class: 'true', troupe.dev/rotate-scheduled: 'true' }
driver: troupe.dev/local-path
deletionPolicy: Retain
parameters: { repository: '$REPOSITORY', secret: kube-system/restic }
