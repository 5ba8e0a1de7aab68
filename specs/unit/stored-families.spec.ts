// Each stream and family of keys that Troupe writes is in the page on retention, with what bounds it.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isCustomPlural } from '../../messaging/identity.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { kindOfPlural } from '../../schemas/kind-table.ts';
import { SIZES, startApplication } from '../support/growth/application.ts';

const ROOT = resolve(import.meta.dirname, '../..');
/** Builds a record without an actor, writes beside the leases, or creates a stream. */
const WRITES = /\bplainRecord\(|value: 'kept'|leaseBucket\.(put|update)\(|STREAM\.CREATE\.\$\{[\w.]+\}`,/;
/** What each such file stores. A file that only does the work for its callers has no entry of its own. */
const WRITERS: Record<string, string[]> = {
  'actors/access/credentials.ts': ['usercredentials'],
  'actors/access/service-account/signing-key.ts': ['signingkeys'],
  'actors/cluster/joining/key-holder.ts': ['keyholders', 'formerholders'],
  'actors/cluster/joining/member.ts': ['members'],
  'actors/cluster/joining/lasting-keys.ts': ['revocations'],
  'actors/cluster/joining/pod-credentials.ts': ['podcredentials'],
  'actors/cluster/joining/revocation.ts': ['revocations'],
  'actors/cluster/joining/token.ts': ['tokens'],
  'actors/node/effects.ts': ['podcidrs'],
  'actors/resources/api/event-writes.ts': ['KV_troupe_<cluster>_events'],
  'actors/resources/operations/refused-changes.ts': ['projections'],
  'actors/runtime/store/compaction/compaction-mark.ts': ['compactions'],
  'actors/runtime/store/index/index-audit.ts': ['audit'],
  'actors/runtime/store/index/index-checkpoint.ts': ['indexes'],
  'actors/runtime/store/index/index-entries.ts': ['index-*'],
  'actors/runtime/store/compaction/losses.ts': ['audit'],
  'actors/runtime/store/pages/pages.ts': ['requestids', 'logpages-*'],
  'actors/runtime/store/record/plain-records.ts': [],
  'actors/runtime/store/compaction/reserve.ts': ['reserves'],
  'actors/runtime/store/index/shape-samples.ts': ['shapes-*'],
  'actors/runtime/store/record/stream-positions.ts': ['streampositions'],
  'actors/service/allocation-records.ts': ['serviceaddresses', 'nodeports', 'loadbalanceraddresses'],
  'daemon/gateway/alternative-names.ts': ['apinames'],
  'daemon/gateway/in-cluster.ts': ['authorities'],
  'library/projection/position.ts': ['projections'],
  'messaging/fact-log.ts': ['troupe_<cluster>_facts'],
  'daemon/images/store.ts': ['troupe_<cluster>_images'],
  'messaging/nats/admin.ts': [],
  'messaging/nats/jetstream.ts': [],
  'messaging/nats/removal-list.ts': ['removals'],
  'messaging/nats/stream-api.ts': [],
};

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');
const captures = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, found]) => found!);
const section = read('docs/reference/retention.md')
  .split(/^## /m)
  .find((one) => one.startsWith('What Troupe stores'))!;
const listed = captures(section, /^\| (.+) \| .+ \| \w.+ \|$/gm).flatMap((cell) =>
  captures(cell, /`(.+?)`/g),
);
const unlisted = (names: string[]) =>
  names.filter((name) => !listed.includes(name) && !listed.includes(`KV_${name}`));

test('the page lists what the source writes and declares', () => {
  const sources = [
    'actors',
    'cli',
    'client',
    'daemon',
    'drivers',
    'gateway',
    'library',
    'messaging',
    'migrations',
  ]
    .flatMap((folder) =>
      readdirSync(join(ROOT, folder), { recursive: true }).map((name) => `${folder}/${name}`),
    )
    .filter((path) => path.endsWith('.ts'))
    .map((path) => ({ path, text: read(path) }));
  expect(
    sources.filter(({ path, text }) => WRITES.test(text) && !WRITERS[path]).map(({ path }) => path),
  ).toEqual([]);
  const all = sources.map(({ text }) => text).join('\n');
  const declared = captures(all, /^ {2}interface (?:PlainKinds|ObjectTypes) \{$(.+?)^ {2}\}/gms).flatMap(
    (body) => captures(body, /^ {4}(\w+):/gm),
  );
  const streams = [
    ...Object.values(bucketsOf('x')).map((name) => name.replace('_x', '_<cluster>')),
    ...captures(all, /\.objects\}(_\w+)`/g).map((suffix) => `troupe_<cluster>${suffix}`),
  ];
  expect([...declared, ...streams]).toEqual(
    expect.arrayContaining(['tokens', 'clusters', 'troupe_<cluster>_members']),
  );
  expect(unlisted([...Object.values(WRITERS).flat(), ...declared, ...streams])).toEqual([]);
});

test('the page lists what a running service has stored', async () => {
  const { network, world, clock } = await startApplication(SIZES);
  const { store } = world('reader');
  const families = new Set<string>();
  const readKeys = async (name: string) => {
    families.add(name.replace('_dev', '_<cluster>'));
    for await (const event of (await store.bucket(name)).watch()) {
      if (event.type === 'current') return;
      const [token = ''] = event.entry.key.split('.');
      if (!isCustomPlural(token) && !kindOfPlural(token)) families.add(token.replace(/-.*/, '-*'));
    }
  };
  for (const name of network.buckets.keys()) await clock.until(readKeys(name));
  expect([...families]).toEqual(expect.arrayContaining(['index-*', 'logpages-*', 'shards']));
  expect(unlisted([...families])).toEqual([]);
});
