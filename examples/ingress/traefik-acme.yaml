# Use this instead of traefik.yaml to get certificates from an ACME server. It runs one Traefik pod, which keeps them on
# a volume, and needs the ConfigMap traefik/acme with the keys `email` and `server`. See docs/guides/https.md.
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
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: acme, namespace: traefik }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 128Mi } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: traefik, namespace: traefik }
spec:
  # A challenge must reach the pod that ordered the certificate, and only one pod may write acme.json.
  replicas: 1
  strategy: { type: Recreate }
  selector: { matchLabels: { app: traefik } }
  template:
    metadata: { labels: { app: traefik } }
    spec:
      serviceAccountName: traefik
      securityContext:
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        # By default each new pod would make acme.json writable for the group, and Traefik refuses such a file.
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: traefik
          image: traefik:v3
          env:
            - { name: ACME_EMAIL, valueFrom: { configMapKeyRef: { name: acme, key: email } } }
            - { name: ACME_SERVER, valueFrom: { configMapKeyRef: { name: acme, key: server } } }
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
            - --entrypoints.websecure.http.tls.certresolver=acme
            - --certificatesresolvers.acme.acme.email=$(ACME_EMAIL)
            - --certificatesresolvers.acme.acme.caserver=$(ACME_SERVER)
            - --certificatesresolvers.acme.acme.storage=/data/acme.json
            - --certificatesresolvers.acme.acme.httpchallenge.entrypoint=web
            # A new pod orders certificates at once, before the Service routes to it.
            - --certificatesresolvers.acme.acme.httpchallenge.delay=10s
          resources: { requests: { cpu: 250m, memory: 128Mi } }
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          readinessProbe: { tcpSocket: { port: 8443 }, periodSeconds: 1 }
          volumeMounts: [{ name: acme, mountPath: /data }]
      volumes: [{ name: acme, persistentVolumeClaim: { claimName: acme } }]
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
