// Which versions of nats-server may open a store that another version has used.
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ServerPaths, serverPaths } from '../../messaging/nats-server/configuration.ts';
import { checkServerVersion, recordServerVersion } from '../../messaging/nats-server/store-version.ts';

let paths: ServerPaths;
beforeEach(() => {
  paths = serverPaths(fs.mkdtempSync(join(tmpdir(), 'troupe-version-')));
  fs.mkdirSync(join(paths.store, 'jetstream'), { recursive: true });
});
afterEach(() => fs.rmSync(paths.directory, { recursive: true }));

const start = (version: string) => () => recordServerVersion(paths, '/bin/nats-server', version);
const log = (version: string) =>
  fs.writeFileSync(paths.log, `[7] 2030/01/01 00:00:00.000000 [INF]   Version:  ${version}\n`);

test.each([
  ['2.10.27', '2.9.21', '2.9.22'],
  ['2.11.4', '2.9.25', '2.10.0'],
  ['2.12.1', '2.11.8', '2.11.9'],
  ['2.14.2', '2.11.9', '2.12.0'],
  ['2.15.1', '2.14.6', '2.14.7'],
  ['2.40.3', '2.39.9', '2.40.0'],
])('after %s, a store refuses %s and accepts %s', (used, refused, accepted) => {
  start(used)();
  expect(start(refused)).toThrow(`/bin/nats-server is ${refused}, which could damage it`);
  expect(start(accepted)).not.toThrow();
});

test('a downgrade does not allow a further one', () => {
  start('2.15.1')();
  start('2.14.7')();
  expect(start('2.12.0')).toThrow(/nats-server 2\.15 has used .* the path of 2\.14\.7 or later/);
});

test('the version in the log counts, also once the next server has replaced the log', () => {
  start('2.9.10')();
  log('2.15.1');
  expect(() => checkServerVersion(paths, 'nats-server', '2.9.10')).toThrow('nats-server 2.15 has used');
  start('2.14.7')();
  log('2.14.7');
  expect(start('2.12.0')).toThrow('nats-server 2.15 has used');
});

test('a new store in the place of an erased one accepts any version', () => {
  start('2.15.1')();
  log('2.15.1');
  fs.rmSync(paths.store, { recursive: true });
  fs.mkdirSync(paths.store);
  expect(start('2.9.10')).not.toThrow();
});
