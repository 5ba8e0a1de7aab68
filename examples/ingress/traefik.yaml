# Traefik as the cluster's ingress controller. It runs on every node, serves each Ingress over HTTPS, and redirects
# HTTP. See docs/guides/https.md.
apiVersion: v1
kind: Namespace
metadata: { name: traefik }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: traefik, namespace: traefik }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: traefik-ingress }
rules:
  - { apiGroups: [""], resources: [services, secrets, nodes, namespaces, configmaps], verbs: [get, list, watch] }
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [ingresses, ingressclasses], verbs: [get, list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [ingresses/status], verbs: [update] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: traefik-ingress }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik-ingress }
subjects: [{ kind: ServiceAccount, name: traefik, namespace: traefik }]
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: { name: traefik }
spec: { controller: traefik.io/ingress-controller }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: traefik, namespace: traefik }
spec:
  selector: { matchLabels: { app: traefik } }
  updateStrategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  template:
    metadata: { labels: { app: traefik } }
    spec:
      serviceAccountName: traefik
      securityContext: { runAsUser: 65534, runAsGroup: 65534 }
      containers:
        - name: traefik
          image: traefik:v3
          args:
            - --providers.kubernetesingress.ingressendpoint.publishedservice=traefik/traefik
            # Answers 503 instead of 404 while a Service has no ready pod.
            - --providers.kubernetesingress.allowemptyservices=true
            - --entrypoints.web.address=:8000
            - --entrypoints.web.http.redirections.entrypoint.to=:443
            - --entrypoints.websecure.address=:8443
            - --entrypoints.websecure.asdefault=true
            - --entrypoints.websecure.http.tls=true
            # A pod on a lost machine does not refuse connections. The default is 30 s.
            - --serverstransport.forwardingtimeouts.dialtimeout=3s
            - --global.checknewversion=false
            - --global.sendanonymoususage=false
          resources: { requests: { cpu: 250m, memory: 128Mi } }
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          # Traefik listens before it has read the Ingresses.
          readinessProbe: { tcpSocket: { port: 8443 }, initialDelaySeconds: 10, periodSeconds: 3 }
---
apiVersion: v1
kind: Service
metadata: { name: traefik, namespace: traefik }
spec:
  type: LoadBalancer
  selector: { app: traefik }
  ports:
    - { name: http, port: 80, targetPort: 8000 }
    - { name: https, port: 443, targetPort: 8443 }
