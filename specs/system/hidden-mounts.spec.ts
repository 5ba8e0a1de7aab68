// The mount helpers on real mounts that other mounts cover.
import { mkdir, mkdtemp, readFile, rmdir } from 'node:fs/promises';
import {
  isMounted,
  isMountedFrom,
  mount,
  mountPointOf,
  mountsBelow,
  mountsOfDevice,
  sharedMounts,
  unmount,
  unmountAll,
} from '../../messaging/system/mounts.ts';

const source = `hidden${process.pid}`;
let top: string;
let cover: string;
let hidden: string;

async function mountTmpfs(point: string, name = 'tmpfs'): Promise<void> {
  await mkdir(point, { recursive: true });
  await mount('-t', 'tmpfs', name, point);
}

beforeEach(async () => {
  top = await mkdtemp('/tmp/troupe hidden-');
  [cover, hidden] = [`${top}/cover`, `${top}/cover/hidden`];
  await mountTmpfs(top);
  await mount('--make-private', top);
  await mountTmpfs(hidden, source);
  await mount('--make-shared', hidden);
  await mountTmpfs(cover);
  await mountTmpfs(cover);
  await mkdir(hidden);
});
afterEach(async () => {
  await unmountAll(top);
  await rmdir(top);
});

test('the path of a hidden mount is not a mount point, but its device is in use', async () => {
  expect(await mountsBelow(top)).toEqual([top, cover]);
  expect(await isMounted(hidden)).toBe(false);
  expect(await sharedMounts()).not.toContain(hidden);
  expect(await mountPointOf(hidden)).toBe(cover);
  expect(await mountsOfDevice(source)).toEqual([]);
  expect(await isMountedFrom(source)).toBe(true);
});

test('unmount removes a whole stack, which reveals the hidden mount', async () => {
  await unmount(hidden);
  await unmount(cover);
  expect(await mountsBelow(top)).toEqual([top, hidden]);
  expect(await sharedMounts()).toContain(hidden);
  expect(await mountsOfDevice(source)).toEqual([hidden]);
});

test('unmountAll also removes hidden mounts', async () => {
  await unmountAll(cover);
  expect(await readFile('/proc/self/mountinfo', 'utf8')).not.toContain(cover.replace(' ', '\\040'));
});
