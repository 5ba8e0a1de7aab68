// Writes whose lists and maps have a given number of items, for write-work.ts.

import { applyDocument } from '../../actors/resources/verbs/merge.ts';
import { serverSideApply } from '../../actors/resources/verbs/ownership/apply.ts';
import { managedAfterUpdate } from '../../actors/resources/verbs/ownership/update.ts';
import { type Client, startCluster } from '../../index.ts';
import { KINDS } from '../../schemas/built-in-kinds.ts';
import { Findings } from '../../schemas/findings.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { difference } from '../../schemas/patch/difference.ts';
import { jsonPatch } from '../../schemas/patch/json-patch.ts';
import { mergePatch } from '../../schemas/patch/merge-patch.ts';
import { strategicPatch } from '../../schemas/patch/strategic.ts';
import { checkDecoded, decodeObject } from '../../schemas/validate.ts';
import { WIDGET_DEFINITION } from './differential/manifests.ts';
import { everyField } from './every-field.ts';
import {
  type ExtensionServer,
  rulesFor,
  startExtensionServer,
  webhookConfiguration,
} from './extension-server.ts';

export interface Write {
  readonly name: string;
  /** Returns the work to count. */
  prepare(size: number): (() => unknown) | Promise<() => unknown>;
}

const now = '2030-01-01T00:00:00Z';
const times = <T>(size: number, item: (index: number) => T) =>
  Array.from({ length: size }, (_, at) => item(at));

/** Such an object is not valid, but every default and rule runs for it. Each merge gets two that share no item. */
function schemaWrite(kind: Kind): Write {
  const prepare = (size: number) => {
    const [sent, other] = [everyField(kind, size), everyField(kind, size, 1e6)] as [any, any];
    for (const one of [sent, other]) {
      delete one.metadata.managedFields;
      for (const version of one.spec?.versions ?? [])
        version.schema = { openAPIV3Schema: { type: 'object' } };
      // The Pod kind covers it.
      const { template } = one.spec?.jobTemplate?.spec ?? one.spec ?? one;
      if (template) template.spec = { containers: [{ name: 'main' }] };
    }
    const writer = { kind, manager: 'spec', now, force: true };
    const operations = times(size, (at) => ({ op: 'add', path: '/metadata/finalizers/0', value: `${at}` }));
    return () => {
      const decoded = decodeObject(sent, { strict: false, kind });
      if (decoded._tag === 'Left') throw decoded.left;
      const { object } = decoded.right;
      checkDecoded(decoded.right, object);
      kind.prepareUpdate?.(object, structuredClone(object));
      kind.updateRules?.(object, structuredClone(object), new Findings());
      mergePatch(sent, difference(sent, other));
      jsonPatch(sent, operations);
      strategicPatch(sent, other);
      applyDocument(applyDocument(sent, other), sent);
      serverSideApply(serverSideApply(undefined, sent, writer), other, writer);
      managedAfterUpdate(sent, other, writer);
    };
  };
  return { name: kind.kind, prepare };
}

const manifest = (apiVersion: string, kind: string, name: string, fields: object): any => ({
  apiVersion,
  kind,
  metadata: { name },
  ...fields,
});

function podSpec(size: number) {
  const mounts = times(size, (at) => ({ name: `v${at}`, mountPath: `/v${at}` }));
  const container = (name: string, at: number) => ({
    name,
    image: 'web',
    ports: [{ containerPort: 1_000 + at, hostPort: 1_000 + at }],
    volumeMounts: at === 0 ? mounts : [{ name: `v${size - 1}`, mountPath: '/var' }],
    env: times(at === 0 ? size : 1, (index) => ({ name: `E${index}`, value: 'a' })),
  });
  return {
    runtimeClassName: 'class',
    containers: times(size, (at) => container(`c${at}`, at)),
    initContainers: times(size, (at) => ({ ...container(`i${at}`, at + size), restartPolicy: 'Always' })),
    volumes: times(size, (at) => ({ name: `v${at}`, hostPath: { path: '/data' } })),
    tolerations: times(size, (at) => ({ key: `k${at}`, operator: 'Exists' })),
    schedulingGates: times(size, (at) => ({ name: `g${at}` })),
  };
}

function validObjects(size: number): Record<string, any> {
  const labels = Object.fromEntries(times(size, (at) => [`l${at}`, 'a']));
  const template = { metadata: { labels }, spec: podSpec(size) };
  const ports = times(size, (at) => ({ name: `p${at}`, port: 1 + at }));
  const verbs = ['get'];
  return {
    pods: manifest('v1', 'Pod', `p${size}`, { spec: podSpec(size) }),
    deployments: manifest('apps/v1', 'Deployment', `d${size}`, {
      spec: { replicas: 0, selector: { matchLabels: labels }, template },
    }),
    services: manifest('v1', 'Service', `s${size}`, { spec: { type: 'NodePort', ports } }),
    roles: manifest('rbac.authorization.k8s.io/v1', 'Role', `r${size}`, {
      rules: times(size, (at) => ({ apiGroups: [''], resources: [`r${at}`], verbs })),
    }),
    widgets: manifest('example.com/v1', 'Widget', `w${size}`, {
      spec: { color: 'red', tags: Object.keys(labels), parts: ports.map(({ name }) => ({ name })) },
    }),
  };
}

/** A dry run of a create, and of an update of the same object. */
function admittedWrite(client: Client, plural: string): Write {
  const prepare = async (size: number) => {
    const object = validObjects(size)[plural];
    const { name } = object.metadata;
    await client.create(object);
    await client.clock.sleep(1_000);
    return async () => {
      await client.create(
        {
          ...object,
          metadata: { name: `${name}-new` },
          ...(plural === 'services' && { spec: { ports: object.spec.ports } }),
        },
        { dryRun: true },
      );
      await client.patch(plural, name, { metadata: { labels: { a: 'b' } } }, { dryRun: true });
    };
  };
  return { name: `admission of ${plural}`, prepare };
}

/** Each has something to say about every container of a Deployment. */
function webhooksAndPolicy(server: ExtensionServer) {
  const rules = rulesFor('deployments');
  const containersOf = ({ object }: any): { name: string }[] => object.spec.template.spec.containers;
  const patchOf = (request: object) =>
    containersOf(request).map((_, at) => ({
      op: 'add',
      path: `/spec/template/spec/containers/${at}/workingDir`,
      value: '/w',
    }));
  const mutate = server.review((request) => ({
    allowed: true,
    patchType: 'JSONPatch',
    patch: btoa(JSON.stringify(patchOf(request))),
  }));
  const warn = server.review((request) => ({
    allowed: true,
    warnings: containersOf(request).map(({ name }) => name),
  }));
  const containers = 'object.spec.template.spec.containers';
  const matchConditions = [{ name: 'named', expression: `${containers}.all(c, c.name != '')` }];
  const group = 'admissionregistration.k8s.io/v1';
  return [
    webhookConfiguration('Mutating', { rules, clientConfig: mutate, reinvocationPolicy: 'IfNeeded' }),
    webhookConfiguration('Validating', { rules, clientConfig: warn, matchConditions }),
    manifest(group, 'ValidatingAdmissionPolicy', 'policy', {
      spec: {
        matchConstraints: { resourceRules: rules },
        variables: [{ name: 'all', expression: containers }],
        validations: [
          { expression: "variables.all.all(c, c.workingDir == '/w' && c.env.all(e, e.name.matches('^E')))" },
          { expression: 'oldObject == null || object.spec == oldObject.spec' },
        ],
      },
    }),
    manifest(group, 'ValidatingAdmissionPolicyBinding', 'policy', {
      spec: { policyName: 'policy', validationActions: ['Deny'] },
    }),
  ];
}

export async function writesOf(): Promise<{ writes: Write[] } & AsyncDisposable> {
  const server = await startExtensionServer();
  const cluster = await startCluster({ nodes: 0, api: true });
  const labels = { 'pod-security.kubernetes.io/warn': 'restricted' };
  const tolerations = [{ key: 'class', operator: 'Exists' }];
  await cluster.patch('namespaces', 'default', { metadata: { labels } });
  await cluster.apply([
    WIDGET_DEFINITION,
    ...webhooksAndPolicy(server),
    manifest('v1', 'LimitRange', 'range', {
      spec: {
        limits: [
          { type: 'Container', max: { cpu: '1' } },
          { type: 'Pod', max: { cpu: '1k' } },
        ],
      },
    }),
    manifest('v1', 'ResourceQuota', 'quota', { spec: { hard: { cpu: '1M' } } }),
    manifest('node.k8s.io/v1', 'RuntimeClass', 'class', { handler: 'runc', scheduling: { tolerations } }),
  ]);
  await cluster
    .resource('resourcequotas')
    .ref('quota')
    .until(({ status }) => status?.used !== undefined);
  const podKind = KINDS.find(({ plural }) => plural === 'pods')!;
  const invalidPod = (size: number) => {
    const { spec } = everyField(podKind, size);
    const pod = manifest('v1', 'Pod', 'invalid', {
      spec: {
        ...spec,
        serviceAccountName: '',
        priorityClassName: '',
        priority: undefined,
        preemptionPolicy: undefined,
        runtimeClassName: undefined,
      },
    });
    return () =>
      cluster
        .create(pod, { dryRun: true })
        .catch((error) => error.code === 'INVALID' || Promise.reject(error));
  };
  const nestedLoop = (size: number) => () => times(size, () => times(size, () => 0));
  const writes = [
    ...KINDS.map(schemaWrite),
    ...Object.keys(validObjects(1)).map((plural) => admittedWrite(cluster, plural)),
    { name: 'admission of an invalid pod', prepare: invalidPod },
    { name: 'a planted nested loop', prepare: nestedLoop },
  ];
  return { writes, [Symbol.asyncDispose]: () => cluster.close().finally(server.close) };
}
