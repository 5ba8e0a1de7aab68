// Starting and erasing a state directory that was copied or moved.
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { bringUp } from '../../../daemon/start.ts';
import { checkLocation } from '../../../daemon/state/relocation.ts';
import { nodeResourceNames, readPlan, statePaths, writePlan } from '../../../daemon/state/state-directory.ts';
import { takeDown } from '../../../daemon/take-down.ts';
import { systemClock } from '../../../messaging/system/index.ts';

let home: string;

beforeEach(() => {
  home = fs.mkdtempSync(`${tmpdir()}/troupe-`);
});
afterEach(() => fs.rmSync(home, { recursive: true }));

const linkedData = () => `${home}/disk/troupe-dev-n1/local-path/pvc-1`;
const WAYS = {
  copy: (from: string, to: string) => fs.cpSync(from, to, { recursive: true }),
  move: fs.renameSync,
  symlink: fs.symlinkSync,
};

function relocate(way: keyof typeof WAYS, volume: string, hasLocation = true) {
  const paths = statePaths(`${home}/a`);
  const entry = `${paths.node}/persistent/local-path/pvc-1`;
  for (const path of [paths.nats, entry, linkedData()]) fs.mkdirSync(path, { recursive: true });
  if (volume !== 'own') fs.rmdirSync(entry);
  if (volume === 'linked') fs.symlinkSync(linkedData(), entry);
  const settings = {
    cluster: 'dev',
    node: 'n1',
    runtime: 'containerd',
    privateServer: true,
    syncAlways: false,
  } as const;
  const plan = { ...settings, registryMirrors: {}, ...nodeResourceNames(paths.directory) };
  writePlan(paths, plan);
  if (!hasLocation) {
    fs.writeFileSync(paths.plan, JSON.stringify(plan));
    fs.writeFileSync(`${paths.nats}/nats-server.conf`, `pid_file: "${paths.nats}/nats-server.pid"\n`);
  }
  WAYS[way](paths.directory, `${home}/b`);
  return statePaths(`${home}/b`);
}

const ports = () => ({
  clock: systemClock(),
  progress: { log: () => {}, step: () => ({ update: () => {}, done: () => {} }) } as never,
  signal: new AbortController().signal,
});

describe.each([true, false])('with the location in the plan: %s', (hasLocation) => {
  test.each([
    ['copy', 'own'],
    ['copy', 'linked'],
    ['move', 'own'],
  ] as const)('up refuses a %s with %s volumes', async (way, volume) => {
    const { directory } = relocate(way, volume, hasLocation);
    await expect(bringUp({ ...ports(), directory, cluster: 'dev' })).rejects.toThrow(`start it as ${home}/a`);
  });

  test.each([
    ['copy', 'no'],
    ['move', 'no'],
    ['move', 'linked'],
    ['symlink', 'own'],
    ['symlink', 'linked'],
  ] as const)('a %s with %s volumes may start', (way, volume) => {
    const paths = relocate(way, volume, hasLocation);
    expect(() => checkLocation(paths, readPlan(paths))).not.toThrow();
  });
});

test.each([[[false]], [[true, false]]])("down on a copy keeps the original's volumes: %j", async (calls) => {
  const { directory } = relocate('copy', 'linked');
  for (const keepVolumes of calls) await takeDown({ ...ports(), directory, keepData: false, keepVolumes });
  expect([`${directory}/up.json`, linkedData()].map(fs.existsSync)).toEqual([false, true]);
});
