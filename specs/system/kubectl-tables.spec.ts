// The real kubectl prints Troupe's tables with the same text as `troupe get`.
import { Table } from '../../cli/print/table.ts';
import { tableOf } from '../../gateway/objects/table.ts';
import { KINDS } from '../../schemas/built-in-kinds.ts';
import { columnsOf } from '../../schemas/columns/columns.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { everyField } from '../support/every-field.ts';
import { type RecordingApi, recordingApi } from '../support/recording-api.ts';

const NOW_MS = Date.parse('2026-01-01T00:00:00Z');

let api: RecordingApi;
beforeAll(async () => {
  api = await recordingApi(KINDS);
});
afterAll(() => api[Symbol.asyncDispose]());

test.each(KINDS.map((kind) => [kind.plural, kind] as const))(
  'kubectl prints the same table as troupe get: %s',
  async (plural, kind) => {
    const objects = ['first', 'the-second'].map((name) => {
      const object = everyField(kind) as KubeObject;
      const metadata = { ...object.metadata, name, namespace: kind.namespaced ? 'shop' : undefined };
      return { ...object, metadata };
    });
    const [group, namespacePath] = [
      kind.apiVersion.includes('/') ? 'apis' : 'api',
      kind.namespaced ? 'namespaces/shop/' : '',
    ];
    api.answers.set(
      `/${group}/${kind.apiVersion}/${namespacePath}${plural}`,
      tableOf(kind, objects, { nowMs: NOW_MS }),
    );
    const name = kind.apiVersion.includes('/') ? `${plural}.${kind.apiVersion.split('/')[0]}` : plural;
    const { stdout, stderr } = await api.run(`get ${name} -n shop -o wide`);
    expect(stderr).toBe('');
    expect(stdout).toBe(new Table({ columns: columnsOf(kind, true) }).rows(objects, NOW_MS));
  },
);
