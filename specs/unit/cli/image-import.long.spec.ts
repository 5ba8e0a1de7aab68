// `troupe image import`: the names that it finds in archives, what it refuses, and what a node receives.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { openImageArchive } from '../../../client/images/archive.ts';
import { digestOf, imageOf } from '../../../lab/registry/image.ts';
import { tarOfFiles } from '../../../lab/registry/tar.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { dockerArchive, filesIn, ociArchive } from '../../support/image-archives.ts';
import { Rig } from './rig.ts';

/** Larger than the window of a stream. */
const LAYER = Buffer.alloc(3 * 2 ** 20, 'layer');
const imageFor = (architecture: string, layer = LAYER) =>
  imageOf(
    gzipSync(layer),
    Buffer.from(JSON.stringify({ architecture, rootfs: { diff_ids: [digestOf(layer)] } })),
  );
const IMAGE = imageFor('amd64');
const DAMAGED = { ...IMAGE, layer: gzipSync('other') };
/** The host of the rig keeps no images. specs/system/image-delivery.spec.ts has such hosts. */
const NOT_KEPT = expect.stringMatching(
  /^Warning: the images are not kept for nodes that join later: no host.*\n$/,
);
let rig: Rig;
let directory: string;
let received: { images: string[]; files: Record<string, Buffer> } | undefined;

beforeAll(async () => {
  rig = await Rig.start();
  directory = mkdtempSync(join(tmpdir(), 'troupe-image-'));
});

afterAll(async () => {
  await rig.stop();
  rmSync(directory, { recursive: true });
});

beforeEach(() => {
  received = undefined;
  rig.streams = async (_verb, { images, remove }, stream) => {
    // As a node of 0.11 answers the question for its layers.
    if (remove) return { removed: [] };
    received = { images, files: await filesIn(stream.read('archive')) };
  };
});

async function run(archive: Promise<Buffer> | Buffer, flags = '') {
  writeFileSync(join(directory, 'app.tar'), await archive);
  return rig.run(`image import ${join(directory, 'app.tar')} ${flags}`);
}

const namesReceived = () =>
  JSON.parse(String(received!.files['index.json'])).manifests.map(
    (one: any) => one.annotations['io.containerd.image.name'],
  );

test('sends a compressed Docker archive as an OCI archive, with full names and unchanged layers', async () => {
  const outcome = await run(
    gzipSync(await dockerArchive(IMAGE, ['app:v1', 'registry.example/a/app'])),
    '--node n1',
  );
  const images = ['docker.io/library/app:v1', 'registry.example/a/app:latest'];
  expect(outcome).toEqual({
    code: 0,
    out: images.map((image) => `node/n1 imported ${image}\n`).join(''),
    err: `Warning: pods pull "${images[1]}" anyway, unless their imagePullPolicy is IfNotPresent or Never\n`,
  });
  expect(received!.images).toEqual(images);
  expect(namesReceived()).toEqual(images);
  expect(received!.files[`blobs/${digestOf(LAYER).replace(':', '/')}`]!.equals(LAYER)).toBe(true);
});

test.each([
  [['app:v1'], '', ['docker.io/library/app:v1']],
  [['localhost/app:v1', 'shop/app:v2'], '', ['localhost/app:v1', 'docker.io/shop/app:v2']],
  [['v1'], '-t app:v3', ['docker.io/library/app:v3']],
])('names the images %j of an OCI archive, with the flags %j', async (references, flags, images) => {
  expect(await run(ociArchive(IMAGE, ...references), flags)).toMatchObject({ code: 0, err: NOT_KEPT });
  expect(namesReceived()).toEqual(images);
});

const file = (name: string, text: string) => ({ name, body: Buffer.from(text) });

test.each<[string, () => Promise<Buffer> | Buffer, string?]>([
  ['it is empty', () => Buffer.alloc(0)],
  ['it is not a tar archive', () => Buffer.alloc(2_048, 'text')],
  ['it is truncated', async () => (await dockerArchive(IMAGE, ['app:v1'])).subarray(0, 100_000)],
  ['it is truncated', async () => gzipSync(await dockerArchive(IMAGE, ['app:v1'])).subarray(0, 500)],
  ['it is compressed with zstd', () => Buffer.from('28b52ffd00', 'hex')],
  ['it is not an OCI or Docker image archive', () => tarOfFiles([file('bin/sh', '')])],
  ['its manifest.json is invalid', () => tarOfFiles([file('manifest.json', '{')])],
  ['it contains no image', () => ociArchive(IMAGE)],
  ['its image has no name: give it one with --tag', () => ociArchive(IMAGE, 'v1')],
  ['its image has no name: give it one with --tag', () => dockerArchive(IMAGE, null)],
  ['invalid image name "App:v1"', () => dockerArchive(IMAGE, ['App:v1'])],
  [
    'this one has 2',
    () => tarOfFiles([file('manifest.json', '[{"Config":"a"},{"Config":"b"}]')]),
    '-t app:v1',
  ],
  ['"docker.io/library/app:v1" is missing or damaged', () => ociArchive(DAMAGED, 'app:v1')],
  ['"docker.io/library/app:v1" is missing or damaged', () => dockerArchive(DAMAGED, ['app:v1'])],
  ['invalid --tag', () => ociArchive(IMAGE, 'v1'), '-t App'],
  ['no node matches the selector', () => ociArchive(IMAGE, 'app:v1'), '-l site=none'],
  ['nodes "n9" not found', () => ociArchive(IMAGE, 'app:v1'), '--node n9'],
])('sends nothing, and reports: %s', async (...[message, archive, flags]) => {
  const outcome = await run(archive(), flags);
  expect([outcome, received]).toEqual([
    { code: 1, out: '', err: expect.stringContaining(message) },
    undefined,
  ]);
});

test('an archive is whole for a reader that starts late', async () => {
  const path = join(directory, 'late.tar');
  writeFileSync(path, await ociArchive(imageFor('amd64', Buffer.from('text')), 'app:v1'));
  const archive = await openImageArchive({ path, source: path, tag: undefined });
  const digests = new Set([digestOf(imageFor('amd64', Buffer.from('text')).layer)]);
  const sizesOf = async (blobs: ReturnType<typeof archive.blobs>) => {
    const sizes: number[] = [];
    for await (const { content } of blobs) sizes.push((await buffer(content)).length);
    return sizes;
  };
  const late = archive.blobs(digests);
  expect([await sizesOf(archive.blobs(digests)), await sizesOf(late)]).toEqual([[24], [24]]);
});

test('reads standard input', async () => {
  const archive = await dockerArchive(imageFor('amd64', Buffer.from('text')), ['app:v1']);
  const { out } = await rig.run('image import -', { stdin: String(archive) });
  expect(out).toBe('node/n1 imported docker.io/library/app:v1\n');
});

test("reports a node's error in the middle of the archive", async () => {
  rig.streams = async (_verb, { remove }, stream) => {
    if (remove) return {};
    await stream.read('archive').next();
    throw new TroupeError('RUNTIME', 'no space left on device');
  };
  const outcome = await run(dockerArchive(IMAGE, ['app:v1']), '--node n1');
  expect(outcome).toEqual({ code: 1, out: '', err: 'error: node/n1: no space left on device\n' });
});

test('remove prints what each node removed, and fails for an image that none has', async () => {
  rig.streams = async (_verb, { remove }) => ({ removed: remove.slice(0, 1) });
  expect(await rig.run('image remove app:v1 other:v1')).toEqual({
    code: 1,
    out: 'node/n1 removed docker.io/library/app:v1\n',
    err: 'error: no selected node has an imported image "docker.io/library/other:v1"\n',
  });
  expect((await rig.run('image remove')).err).toContain('remove needs the name of an image');
});
