// The headings under which `troupe up --help` lists its flags.
import type { Command, Option } from 'commander';

/** In display order. A flag belongs to the first group that matches its name, and otherwise to the general options. */
const GROUPS: readonly (readonly [heading: string, names: RegExp])[] = [
  ['Docker', /^(docker|docker-arg|mount|publish)$/],
  ['Multi-Machine', /^(listen|api-listen|tls-san|join|token-file)$/],
  ['NATS', /^(nats-.*|leafnode-.*|websocket-.*|replicas)$/],
  ['Store', /^(sync-always|accept-data-loss|encryption-.*|history-.*|fact-.*)$/],
  ['Backup', /^backup-/],
  [
    'Network',
    /^(node-ip|cluster-cidr|service-.*|load-balancer-.*|proxy-mode|ipvs-.*|disable-.*|metrics-port)$/,
  ],
  ['Image', /registry|image/],
  [
    'Node',
    /^(node(-label|-taint)?|cri-socket|volume-directory|container.*|max-pods|pod-.*|eviction-.*|.*-reserved)$/,
  ],
  ['Control Plane', /^(max-.*|terminated-pod-.*|node-monitor-.*|node-eviction-.*)$/],
  ['Audit', /^audit-/],
];

/** Call after all flags are declared. */
export function groupFlags(on: Command): void {
  const indexOf = (option: Option) =>
    GROUPS.findIndex(([, names]) => names.test(option.name().replace(/^no-/, '')));
  for (const option of on.options) {
    const [heading] = GROUPS[indexOf(option)] ?? [];
    if (heading) option.helpGroup(`${heading} Options:`);
  }
  // commander shows the groups in the order of their first flags.
  (on.options as Option[]).sort((a, b) => indexOf(a) - indexOf(b));
}
