import { tableOf } from '../../../gateway/objects/table.ts';
import { eventKind } from '../../../schemas/event.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { deploymentKind } from '../../../schemas/workload/deployment.ts';

const NOW_MS = Date.parse('2026-01-01T00:02:05Z');
const web = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web', namespace: 'default', creationTimestamp: '2026-01-01T00:00:00Z' },
  spec: { replicas: 3, selector: { matchLabels: { app: 'web' } }, template: { spec: { containers: [] } } },
  status: { readyReplicas: 2, updatedReplicas: 3, availableReplicas: 1 },
} as unknown as KubeObject;

test("columns have Kubernetes' names, and those for -o wide have priority 1", () => {
  const { columnDefinitions, rows } = tableOf(deploymentKind, [web], { nowMs: NOW_MS });
  const shown = columnDefinitions.map((column: any) => `${column.name} ${column.priority}`);
  const wide = ['Containers 1', 'Images 1', 'Selector 1'];
  expect(shown).toEqual(['Name 0', 'Ready 0', 'Up-to-date 0', 'Available 0', 'Age 0', ...wide]);
  expect(rows[0]!.cells).toEqual(['web', '2/3', '3', '1', '2m5s', '', '', 'app=web']);
});

test('a row includes the metadata, the object or nothing, according to includeObject', () => {
  const objectOf = (includeObject?: 'None' | 'Object') =>
    tableOf(deploymentKind, [web], { nowMs: NOW_MS, includeObject }).rows[0]!.object;
  expect(objectOf()).toEqual({
    kind: 'PartialObjectMetadata',
    apiVersion: 'meta.k8s.io/v1',
    metadata: web.metadata,
  });
  expect(objectOf('Object')).toBe(web);
  expect(objectOf('None')).toBeUndefined();
});

test("an Event's source column uses either source or reportingComponent", () => {
  const sourceOf = (of: object) => {
    const event = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name: 'e' },
      involvedObject: {},
      ...of,
    } as unknown as KubeObject;
    return tableOf(eventKind, [event], { nowMs: NOW_MS }).rows[0]!.cells[5];
  };
  expect(sourceOf({ source: { component: 'kubelet', host: 'n1' } })).toBe('kubelet, n1');
  expect(sourceOf({ reportingComponent: 'kubelet', reportingInstance: 'n1' })).toBe('kubelet, n1');
});
