// Runs program.mjs, or another program of this computer, in pods of the busybox image.
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packageFile } from '../../messaging/system/package-files.ts';

export interface Program {
  /** The name of its workload and of its ServiceAccount. */
  readonly name: string;
  readonly command: readonly string[];
  /** The annotations `nats.troupe.dev/…` of its ServiceAccount. */
  readonly grant: Readonly<Record<string, string>>;
  readonly replicas: number;
  /** Further directories of this computer that it needs. */
  readonly directories?: readonly string[];
}

/** The command of program.mjs. */
export function patternsCommand(...args: string[]): string[] {
  return [process.execPath, packageFile('bench/patterns/program.mjs'), ...args];
}

export function accountOf({ name, grant }: Program) {
  const annotations = Object.fromEntries(
    Object.entries(grant).map(([key, value]) => [`nats.troupe.dev/${key}`, value]),
  );
  return { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } };
}

/** A Deployment whose pods append their output to files in `records`. `more` is added to their spec. */
export function deploymentOf(program: Program, records: string, more: object = {}) {
  const { name, command, grant, replicas, directories = [] } = program;
  const checkout = dirname(packageFile('package.json'));
  const shared = ['/lib', '/lib64', '/usr', join(process.execPath, '../..'), checkout, ...directories];
  const paths = [...new Set([...shared, records])].filter(existsSync);
  const container = {
    name: 'main',
    image: 'busybox',
    imagePullPolicy: 'IfNotPresent',
    command: ['/bin/sh', '-c', 'exec "$@" >>$RECORDS/$HOSTNAME.jsonl', 'sh', ...command],
    env: [{ name: 'RECORDS', value: records }],
    volumeMounts: paths.map((mountPath, i) => ({
      name: `host-${i}`,
      mountPath,
      readOnly: mountPath !== records,
    })),
  };
  const spec = {
    serviceAccountName: name,
    // As the first process of its namespace, a program without a handler would ignore SIGTERM.
    shareProcessNamespace: true,
    readinessGates: grant.subscribe || grant.streams ? [{ conditionType: 'nats.troupe.dev/subscribed' }] : [],
    containers: [container],
    volumes: paths.map((path, i) => ({ name: `host-${i}`, hostPath: { path } })),
    ...more,
  };
  const labels = { app: name };
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name },
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}
