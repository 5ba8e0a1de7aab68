// The conversion of the files that earlier releases have left in a state directory.
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { existingDefaults } from '../../daemon/checks/node-choices.ts';
import { systemUser } from '../../daemon/connect.ts';
import type { Context } from '../../daemon/context.ts';
import {
  type ClusterPlan,
  nodeResourceNames,
  readPlan,
  statePaths,
  writePlan,
} from '../../daemon/state/state-directory.ts';
import { settleNodeDefaults } from '../../drivers/computer/node-defaults.ts';
import { writeHostsFiles } from '../../drivers/runtime/containerd/registry-hosts.ts';
import { moveGlobalAccount } from '../../migrations/state-directory/global-account.ts';
import { migrateStateDirectory } from '../../migrations/state-directory/index.ts';
import { currentLabFaults, currentLabPlan } from '../../migrations/state-directory/lab.ts';
import { lacksSystemCredential } from '../../migrations/state-directory/system-credential.ts';

const PLAN = {
  cluster: 'dev',
  node: 'n1',
  runtime: 'containerd',
  privateServer: true,
  bridge: 'b',
  replicas: 3,
};
const DEFAULTS = { proxyMode: 'auto', ociRuntime: 'crun', snapshotter: 'overlayfs' };
const HOSTS = 'node/containerd/certs.d';
const EARLIER_FILES: Readonly<Record<string, string>> = {
  'up.json': JSON.stringify(PLAN),
  'nats/nats-server.conf': 'pid_file: "/srv/first/nats/nats-server.pid"\n',
  'node/agent/node.json': '{}',
  [`${HOSTS}/old.example/hosts.toml`]:
    'server = "http://a"\n[host."http://a"]\n  capabilities = ["pull", "resolve"]\n',
  [`${HOSTS}/own.example/hosts.toml`]: 'server = "https://own.example"\n',
};

let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'troupe-'));
});
afterEach(() => fs.rmSync(directory, { recursive: true }));

const at = (name: string) => join(directory, name);
const read = (name: string) => fs.readFileSync(at(name), 'utf8');

function write(files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(at(name)), { recursive: true });
    fs.writeFileSync(at(name), text);
  }
}

function eachFile<T>(describe: (name: string) => T): Record<string, T> {
  const names = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return Object.fromEntries(
    names.filter((name) => fs.statSync(at(name)).isFile()).map((name) => [name, describe(name)]),
  );
}

/** A file that is replaced gets another inode. */
const versions = () => eachFile((name) => [fs.statSync(at(name)).ino, read(name)]);

test('a reader gets the same plan and defaults before and after the conversion, and writes nothing', () => {
  write(EARLIER_FILES);
  const plan = {
    ...PLAN,
    flags: { node: 'n1', runtime: 'containerd', replicas: '3' },
    location: '/srv/first',
  };
  const readBoth = () => [readPlan(statePaths(directory)), existingDefaults(directory)];
  expect(readBoth()).toEqual([plan, DEFAULTS]);
  expect(eachFile(read)).toEqual(EARLIER_FILES);
  migrateStateDirectory(directory);
  expect(readBoth()).toEqual([plan, DEFAULTS]);
  // 0.11 refuses another version.
  expect(['up.json', 'node/defaults.json'].map((name) => JSON.parse(read(name)))).toEqual([
    plan,
    { version: 1, ...DEFAULTS },
  ]);
});

test("a node replaces the registry files of 0.2.0, and keeps the user's", async () => {
  write(EARLIER_FILES);
  migrateStateDirectory(directory);
  await writeHostsFiles(at(HOSTS), new Map());
  expect(fs.readdirSync(at(HOSTS))).toEqual(['own.example']);
});

test('a second conversion writes nothing', () => {
  write(EARLIER_FILES);
  migrateStateDirectory(directory);
  const converted = versions();
  migrateStateDirectory(directory);
  expect(versions()).toEqual(converted);
});

test.each(['up.json', 'node/defaults.json', `${HOSTS}/old.example/hosts.toml`])(
  'a conversion that was interrupted while it wrote %s continues',
  (name) => {
    write(EARLIER_FILES);
    migrateStateDirectory(directory);
    const converted = eachFile(read);
    fs.rmSync(at(name));
    if (name in EARLIER_FILES) write({ [name]: EARLIER_FILES[name]! });
    write({ [`${name}.${process.pid}.new`]: '{' });
    migrateStateDirectory(directory);
    expect(eachFile(read)).toEqual(converted);
  },
);

test.each([{ flags: {} }, { embedded: true }])("today's directory with %j stays as it is", async (more) => {
  writePlan(statePaths(directory), { ...PLAN, ...nodeResourceNames(directory), ...more } as ClusterPlan);
  migrateStateDirectory(directory);
  expect(existingDefaults(directory)).toBeUndefined();
  await settleNodeDefaults(at('node'));
  write({ 'node/agent/node.json': '{}' });
  const before = versions();
  migrateStateDirectory(directory);
  expect(versions()).toEqual(before);
});

test.each(['{', 'null', '{"name":"mine"}'])('an up.json with %s stays as it is', (text) => {
  write({ 'up.json': text });
  migrateStateDirectory(directory);
  expect(eachFile(read)).toEqual({ 'up.json': text });
});

test("the streams of the global account become the cluster's, and never replace those", () => {
  write({ 'jetstream/$G/stream': 'first' });
  moveGlobalAccount(directory, 'A');
  write({ 'jetstream/$G/stream': 'second' });
  moveGlobalAccount(directory, 'A');
  expect(eachFile(read)).toEqual({ 'jetstream/A/stream': 'first', 'jetstream/$G/stream': 'second' });
});

test('a host of 0.1.0 asks for a system credential until it has the file that its login names', () => {
  const creds = at('host.creds');
  const lacks = () =>
    (['host', 'node'] as const).map((role) => lacksSystemCredential({ role, name: 'a' }, creds));
  expect([lacks(), systemUser({ creds } as Context, undefined)]).toEqual([
    [true, false],
    { creds: at('system.creds') },
  ]);
  write({ 'system.creds': '' });
  expect(lacks()).toEqual([false, false]);
});

test("the files of a lab of 0.3.0 get today's names, and keep them", () => {
  const plan = { hostArgs: ['-a'], machines: [{ name: 'n1', roles: ['node'] }] };
  const faults = { partitions: [1], impairments: { n1: 2 }, clockOffsetsMs: { n1: 3 }, fullDisks: ['n1'] };
  for (const stored of [{ hostWords: ['-a'], machines: [{ name: 'n1', parts: ['node'] }] }, plan])
    expect(currentLabPlan(stored)).toEqual(plan);
  for (const stored of [{ cuts: [1], slow: { n1: 2 }, clocks: { n1: 3 }, full: ['n1'] }, faults])
    expect(currentLabFaults(stored)).toEqual(faults);
});
