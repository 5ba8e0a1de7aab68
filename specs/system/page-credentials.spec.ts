// Pages of a service with a limited credential, with today's permissions or with those that 0.4.0 issued.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineKind, progressOf, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { createMachine, fromPromise } from 'xstate';
import { credsText, readCreds, userJwt } from '../../messaging/nats/trust.ts';
import { type RealCluster, startRealCluster, troupe } from '../support/real-cluster.ts';
import { archiveOf } from '../support/released-states/states.ts';
import { eventually, follow, SILENT, siteOf, unfollowAll } from '../unit/http/site.ts';

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated', cluster: 'dev' });
}, 90_000);
afterAll(() => cluster?.remove(), 60_000);

/** Signs the same user again, with the permissions that the release gave to the same kind. */
async function reissued(creds: string, release: string): Promise<string> {
  const { name, publicKey, seed } = readCreds(creds, 'the new credential');
  const jwt = String(execFileSync('tar', ['-xzOf', archiveOf(release), 'service.jwt']));
  const former = JSON.parse(Buffer.from(jwt.split('.')[1]!, 'base64url').toString());
  const idOf = (user: string) => user.slice('user-'.length);
  const renamed = (subjects: string[]) =>
    subjects.map((subject) => subject.replace(idOf(former.name), idOf(name)));
  const permissions = { publish: renamed(former.nats.pub.allow), subscribe: renamed(former.nats.sub.allow) };
  const seeds = JSON.parse(readFileSync(join(cluster.directory, 'nats/trust.json'), 'utf8'));
  return credsText(await userJwt(seeds, { name, publicKey, permissions }), seed);
}

test.each(['this', '0.4.0'])(
  'two replicas serve a page with a credential of the release: %s',
  async (release) => {
    const name = release.replaceAll('.', '-');
    const command = `credential create ${name} --kind seats.actors.troupe.dev`.split(' ');
    const folder = join(cluster.directory, name);
    const { stdout } = await troupe([...command, '--nats', folder, '--directory', cluster.directory]);
    const { server: servers, creds } = JSON.parse(readFileSync(stdout.trim(), 'utf8'));
    if (release !== 'this') writeFileSync(creds, await reissued(readFileSync(creds, 'utf8'), release));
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
    const options = { nats: { servers, creds }, cluster: 'dev', kinds: [Seat], logger: SILENT, drain: 0 };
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
      // The credentials of 0.4.0 may not publish progress or requests to join.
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
