// The real kubectl reads Troupe's OpenAPI documents, for `explain` and before it sends a manifest.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KINDS } from '../../schemas/built-in-kinds.ts';
import { type RecordingApi, recordingApi } from '../support/recording-api.ts';

let api: RecordingApi;
beforeAll(async () => {
  api = await recordingApi(KINDS);
});
afterAll(() => api[Symbol.asyncDispose]());

test('explain describes a kind, a struct and a scalar field', async () => {
  const pod = (await api.run('explain pod')).stdout;
  expect(pod).toMatch(/KIND: +Pod\nVERSION: +v1\n/);
  expect(pod).toMatch(/spec\t<PodSpec>/);
  const containers = (await api.run('explain pod.spec.containers')).stdout;
  expect(containers).toMatch(/FIELD: containers <\[\]Container>/);
  expect(containers).toMatch(/name\t<string> -required-\n/);
  expect(containers).toMatch(/imagePullPolicy\t<string>\n +enum: Always, IfNotPresent, Never\n/);
  const surge = (await api.run('explain deployments.spec.strategy.rollingUpdate.maxSurge')).stdout;
  expect(surge).toMatch(/GROUP: +apps\n.*FIELD: maxSurge <IntOrString>/s);
  expect((await api.run('explain pod.spec.nope')).stderr).toMatch(/field "nope" does not exist/);
});

test('create leaves field validation to the server', async () => {
  const file = join(api.home, 'settings.yaml');
  writeFileSync(file, 'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: settings }\nunknown: 1\n');
  const { sent } = await api.run(`create -f ${file}`);
  expect(sent.map(({ method, path }) => `${method} ${path}`)).toEqual([
    'POST /api/v1/namespaces/default/configmaps',
  ]);
});
