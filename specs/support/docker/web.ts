// The application of the image's specs: a page with the node's name, on NodePort 30080.
import type { Node } from '../../../schemas/node.ts';

/** A Deployment whose replicas run on different nodes, and its Service. */
export function webManifest(replicas: number): string {
  return `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: ${replicas}
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: web } } }
      containers:
        - name: web
          image: busybox
          command: [sh, -c, 'trap exit TERM; mkdir /www; echo $NODE >/www/index.html; httpd -f -p 8080 -h /www & wait']
          env: [{ name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec:
  type: NodePort
  selector: { app: web }
  ports: [{ port: 80, targetPort: 8080, nodePort: 30080 }]
`;
}

/** A script that succeeds if 30 requests to the port all get a page, and exactly these nodes answer. */
export function servedBy(port: number, nodes: readonly string[]): string {
  const pages = `for i in $(seq 30); do curl -sS -m 3 127.0.0.1:${port} || { echo failed; break; }; done`;
  return `found=$(${pages} | sort -u | xargs); echo "$found"; [ "$found" = '${nodes.toSorted().join(' ')}' ]`;
}

/** The address of each node in the output of `troupe get nodes -o json`. */
export function addressesIn(json: string): Record<string, string> {
  const nodes: Node[] = JSON.parse(json).items;
  return Object.fromEntries(
    nodes.map(({ metadata, status }) => [metadata.name, status!.addresses![0]!.address]),
  );
}
