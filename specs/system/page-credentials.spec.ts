// Pages of a service with a limited credential, which this release or the last one has issued.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { defineKind, progressOf, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { createMachine, fromPromise } from 'xstate';
import { npmEnvironment } from '../support/installed-package.ts';
import { type RealCluster, startRealCluster } from '../support/real-cluster.ts';
import { eventually, follow, SILENT, siteOf, unfollowAll } from '../unit/http/site.ts';

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated' });
}, 90_000);
afterAll(() => cluster?.remove(), 60_000);

test.each(['this', '0.4.0'])(
  'two replicas serve a page with a credential of the release: %s',
  async (release) => {
    const node = async (...args: string[]) =>
      (await promisify(execFile)(process.execPath, args, { env: npmEnvironment() })).stdout.trim();
    const main = join(
      release === 'this' ? '.' : await node('setup/last-release.mjs', release),
      'dist/bin/main.js',
    );
    const name = release.replaceAll('.', '-');
    const command = `credential create ${name} --kind seats.actors.troupe.dev`.split(' ');
    const file = await node(
      main,
      ...command,
      '--nats',
      join(cluster.directory, name),
      '--directory',
      cluster.directory,
    );
    const { server: servers, creds } = JSON.parse(readFileSync(file, 'utf8'));
    const src = fromPromise(({ self }) => new Promise(() => progressOf(self, 'note').append('held')));
    const states = {
      free: { on: { hold: 'held' } },
      held: { invoke: { src }, on: { take: 'taken' } },
      taken: {},
    };
    const Seat = defineKind({
      kind: 'Seat',
      machine: createMachine({ initial: 'free', states }),
      publicProgress: true,
    });
    const options = { nats: { servers, creds }, cluster: 'spec', kinds: [Seat], logger: SILENT };
    await using first = await serve(options);
    await using second = await serve(options);
    const site = siteOf(...[first, second].map((app) => app.handler({ authorize: () => true })));
    const seats = [...'abc'].map((id) =>
      remoteActor(`${site.url}/seats/${name}-${id}`, { fetch: site.fetch }),
    );
    const shows = (part: object) =>
      eventually(() => expect(seats.map((seat) => seat.getSnapshot())).toMatchObject(seats.map(() => part)));
    try {
      for (const seat of seats) follow(seat);
      const waits = Promise.all(seats.map((seat) => seat.ask({ type: 'hold' }, { until: 'taken' })));
      await shows({ value: 'held' });
      // COMPAT(0.4.0): its credentials may not publish progress or requests to join.
      if (release === 'this') {
        await shows({ progress: { note: 'held' } });
        await eventually(() => expect(site.open).toBe(1));
      }
      await Promise.all([waits, ...seats.map((seat) => seat.send({ type: 'take' }))]);
      await shows({ value: 'taken' });
    } finally {
      unfollowAll();
    }
  },
  180_000,
);
