// A small operator on node:https that starts quickly. It copies each ConfigMap labelled `copy` to a Secret, and deletes
// the Secret with the ConfigMap. Its argument selects a bug or a habit.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

const mode = process.argv[2];
const config = readFileSync(process.env.KUBECONFIG, 'utf8');
const field = (name) => new RegExp(`${name}: (\\S+)`).exec(config)[1];
const [ca, cert, key] = ['certificate-authority', 'client-certificate', 'client-key'].map((name) =>
  Buffer.from(field(`${name}-data`), 'base64'),
);

function send(method, path, body) {
  const url = `${field('server')}/api/v1/namespaces/default/${path}`;
  const options = { method, ca, cert, key, headers: { 'content-type': 'application/json' } };
  return new Promise((resolve, reject) =>
    request(url, options, resolve).on('error', reject).end(JSON.stringify(body)),
  );
}

async function call(...args) {
  const response = await send(...args);
  const value = JSON.parse(Buffer.concat(await response.toArray()));
  if (response.statusCode >= 300 && response.statusCode !== 404) throw new Error(value.message);
  return response.statusCode === 404 ? undefined : value;
}

async function reconcile(name, seen) {
  const [source, copy] = [await call('GET', `configmaps/${name}`), await call('GET', `secrets/${name}`)];
  // Acts on the event instead of the current state: a marked ConfigMap asks for a rotation, which cannot be undone.
  if (mode === 'edge' && seen?.data.text === 'rotate')
    await call('PUT', `secrets/${name}`, {
      ...copy,
      stringData: { rotations: `${copy.data.rotations ?? ''}x` },
    });
  if (mode === 'edge' && copy) return undefined;
  if (!source) return copy && call('DELETE', `secrets/${name}`);
  const stringData = {
    ...source.data,
    ...(mode === 'random' && { password: randomBytes(8).toString('hex') }),
  };
  if (!copy) {
    await call('POST', 'secrets', { metadata: { name }, stringData }).catch((error) => {
      if (mode === 'late-duplicate')
        setTimeout(call, 2_000, 'POST', 'secrets', { metadata: { generateName: `${name}-` }, stringData });
      throw error;
    });
    if (mode === 'exits') process.stdout.write(`copied ${source.data.text}`, () => process.exit(7));
    return undefined;
  }
  if (atob(copy.data.text) !== source.data.text)
    await call('PUT', `secrets/${name}`, { ...copy, stringData });
}

let queue = Promise.resolve();
function enqueue(name, seen) {
  queue = queue
    .then(() => reconcile(name, seen))
    .catch(() => (mode === 'crash' ? process.exit(1) : mode === 'no-retry' || setTimeout(enqueue, 20, name)));
}

if (mode === 'stalled') {
  // Is stopped, and then busy, each for longer than the specs' settle time.
  execFileSync('sh', ['-c', `kill -STOP ${process.pid}; sleep 1.2; kill -CONT ${process.pid}`]);
  for (const end = Date.now() + 1_000; Date.now() < end; );
}

if (mode === 'boots') await call('POST', 'secrets', { metadata: { name: 'settings' } }).catch(() => {});

const known = new Set();
for (let version; ; await sleep(20)) {
  try {
    if (!version) {
      const { items, metadata } = await call('GET', 'configmaps?labelSelector=copy&resourceVersion=0');
      version = metadata.resourceVersion;
      for (const item of items) known.add(item.metadata.name);
      for (const name of known)
        enqueue(
          name,
          items.find((item) => item.metadata.name === name),
        );
    }
    const input = await send('GET', `configmaps?labelSelector=copy&watch=true&resourceVersion=${version}`);
    for await (const line of createInterface({ input })) {
      const { type, object } = JSON.parse(line);
      if (type === 'ERROR' && mode !== 'no-relist') version = undefined;
      if (type === 'ERROR') break;
      version = object.metadata.resourceVersion;
      known.add(object.metadata.name);
      enqueue(object.metadata.name, object);
    }
  } catch {
    if (mode === 'no-rewatch') await sleep(3_600_000);
  }
}
