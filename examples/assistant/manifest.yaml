# The assistant, its stream and its Ingress. See docs/guides/run-a-service.md.
apiVersion: jetstream.troupe.dev/v1
kind: NatsStream
metadata: { name: notices }
spec: { name: NOTICES, subjects: [notices.*], max_bytes: 256Mi }
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: assistant
  annotations:
    nats.troupe.dev/kinds: chats.actors.troupe.dev
    nats.troupe.dev/streams: NOTICES
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: assistant }
spec:
  replicas: 2
  selector: { matchLabels: { app: assistant } }
  template:
    metadata: { labels: { app: assistant } }
    spec:
      serviceAccountName: assistant
      terminationGracePeriodSeconds: 40
      securityContext: { runAsUser: 1000 }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: assistant } }
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: app
          image: assistant:1
          env: [{ name: HOST, value: 0.0.0.0 }]
          resources: { requests: { cpu: 250m } }
          readinessProbe: { httpGet: { path: /readyz, port: 3000 }, periodSeconds: 3, timeoutSeconds: 3 }
          # Traefik must drop the pod within this time, also on a busy node.
          lifecycle: { preStop: { sleep: { seconds: 15 } } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: assistant }
spec: { minAvailable: 1, selector: { matchLabels: { app: assistant } } }
---
apiVersion: v1
kind: Service
metadata: { name: assistant }
spec: { selector: { app: assistant }, ports: [{ port: 3000 }] }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: assistant }
spec:
  rules:
    - http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: assistant, port: { number: 3000 } } } }
---
# The rest is Traefik. Remove it if your cluster has an ingress controller.
apiVersion: v1
kind: ServiceAccount
metadata: { name: traefik }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: traefik }
rules:
  - { apiGroups: [""], resources: [services, secrets, nodes, namespaces, configmaps], verbs: [get, list, watch] }
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [ingresses, ingressclasses], verbs: [get, list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: traefik }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik }
subjects: [{ kind: ServiceAccount, name: traefik, namespace: default }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: traefik }
spec:
  selector: { matchLabels: { app: traefik } }
  template:
    metadata: { labels: { app: traefik } }
    spec:
      serviceAccountName: traefik
      securityContext: { runAsUser: 65534 }
      containers:
        - name: traefik
          image: traefik:v3
          resources: { requests: { cpu: 250m } }
          args:
            - --providers.kubernetesingress
            - --entrypoints.web.address=:8000
            - --global.checknewversion=false
          readinessProbe: { tcpSocket: { port: 8000 }, initialDelaySeconds: 5, periodSeconds: 3 }
---
apiVersion: v1
kind: Service
metadata: { name: traefik }
spec: { type: LoadBalancer, selector: { app: traefik }, ports: [{ port: 80, targetPort: 8000 }] }
