# Two replicas on a Troupe cluster. The annotation gives their pods NATS_URL and a credential.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: counter
  annotations:
    nats.troupe.dev/kinds: counters.actors.troupe.dev
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: counter }
spec:
  replicas: 2
  selector: { matchLabels: { app: counter } }
  template:
    metadata: { labels: { app: counter } }
    spec:
      serviceAccountName: counter
      containers:
        - name: app
          image: counter:1
          readinessProbe: { httpGet: { path: /readyz, port: 3000 }, periodSeconds: 3, timeoutSeconds: 3 }
          # The Service stops sending requests to the pod during this time.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
---
apiVersion: v1
kind: Service
metadata: { name: counter }
spec: { selector: { app: counter }, ports: [{ port: 3000 }] }
