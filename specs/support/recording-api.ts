// A stub API server for the real kubectl. It returns canned responses and records write requests.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openapiDocument, openapiIndex } from '../../gateway/openapi/documents.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { kubectl } from './kubectl.ts';

export interface RecordedRequest {
  readonly method: string;
  readonly path: string;
  readonly type: string;
  readonly body: Buffer;
}

export interface RecordingApi extends AsyncDisposable {
  /** The responses to GET requests, by path. Any other request gets a 404. */
  readonly answers: Map<string, unknown>;
  /** A directory for kubectl's input files. */
  readonly home: string;
  /** Runs kubectl against this server. Returns its output and the write requests that it sent. */
  run(line: string): Promise<{ stdout: string; stderr: string; sent: readonly RecordedRequest[] }>;
}

export async function recordingApi(kinds: readonly Kind[]): Promise<RecordingApi> {
  const home = mkdtempSync(join(tmpdir(), 'troupe-kubectl-'));
  const answers = new Map<string, unknown>(discovery(kinds));
  let sent: RecordedRequest[] = [];
  const server = createServer(async (request, response) => {
    const parts: Buffer[] = [];
    for await (const part of request) parts.push(part as Buffer);
    const [method, path] = [request.method!, request.url!.split('?')[0]!];
    const type = request.headers['content-type'] ?? '';
    if (method !== 'GET') sent.push({ method, path, type, body: Buffer.concat(parts) });
    const found = method === 'GET' ? answers.get(path) : undefined;
    const missing = { apiVersion: 'v1', kind: 'Status', status: 'Failure', reason: 'NotFound', code: 404 };
    response.writeHead(found ? 200 : 404, { 'content-type': 'application/json' });
    response.end(JSON.stringify(found ?? missing));
  });
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening));
  const { port } = server.address() as AddressInfo;
  const flags = [`--server=http://127.0.0.1:${port}`, `--cache-dir=${home}/cache`, '--kubeconfig=/dev/null'];
  const options = { env: { PATH: process.env.PATH, HOME: home }, timeout: 10_000 };
  return {
    answers,
    home,
    run: (line) =>
      new Promise((resolve) => {
        sent = [];
        // Writes fail because the stub stores nothing. Only the recorded requests matter.
        execFile(kubectl, [...flags, ...line.split(' ')], options, (_error, stdout, stderr) =>
          resolve({ stdout, stderr, sent }),
        );
      }),
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await new Promise((closed) => server.close(closed));
      rmSync(home, { recursive: true, force: true });
    },
  };
}

/** The legacy (non-aggregated) discovery documents and the OpenAPI documents, by path. */
function discovery(kinds: readonly Kind[]): [string, unknown][] {
  const versions = [...new Set(kinds.map(({ apiVersion }) => apiVersion))];
  const groups = versions
    .filter((version) => version.includes('/'))
    .map((groupVersion) => {
      const [name, version] = groupVersion.split('/');
      return { name, versions: [{ groupVersion, version }], preferredVersion: { groupVersion, version } };
    });
  const resources = (groupVersion: string) =>
    kinds
      .filter(({ apiVersion }) => apiVersion === groupVersion)
      .map(({ plural: name, singular: singularName, kind, namespaced }) => ({
        name,
        singularName,
        kind,
        namespaced,
        verbs: ['get', 'patch'],
      }));
  const pathOf = (groupVersion: string) => `${groupVersion.includes('/') ? 'apis' : 'api'}/${groupVersion}`;
  return [
    ['/openapi/v3', openapiIndex(kinds)],
    ...versions.map((version): [string, unknown] => [
      `/openapi/v3/${pathOf(version)}`,
      openapiDocument(version, kinds),
    ]),
    ['/api', { kind: 'APIVersions', versions: ['v1'] }],
    ['/apis', { apiVersion: 'v1', kind: 'APIGroupList', groups }],
    ...versions.map((groupVersion): [string, unknown] => [
      `/${pathOf(groupVersion)}`,
      { apiVersion: 'v1', kind: 'APIResourceList', groupVersion, resources: resources(groupVersion) },
    ]),
  ];
}
