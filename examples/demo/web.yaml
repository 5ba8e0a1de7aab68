# The application of "troupe demo": two web servers behind a Service, and a volume that they share.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec:
  storageClassName: troupe-local-path
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 16Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec:
  selector: { app: web }
  ports: [{ port: 80 }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: busybox
          imagePullPolicy: IfNotPresent
          # Serves the pod's name at /, and the volume at /data/.
          command: [sh, -c, "hostname > /www/index.html; exec httpd -f -h /www"]
          volumeMounts: [{ name: data, mountPath: /www/data }]
      volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
