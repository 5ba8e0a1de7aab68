// Lets a built release write the directories of `serve` and `startCluster`, and packs them as VERSION.tgz:
// `node specs/support/released-directories/make-main.mjs VERSION CHECKOUT`.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

const [version, checkout] = process.argv.slice(2);
const released = createRequire(join(resolve(checkout), 'package.json'));
const { startCluster } = released('troupe');
const { defineHandlers, defineKind, invocationOf, serve, upgradeState } = released('troupe/actors');
const { createMachine, fromPromise } = released('xstate');

const home = mkdtempSync('/srv/directories-');
const DECADES_MS = 3e12;
const OBJECTS = `
{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {user: ada}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 5432}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {replicas: 2, selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: main, image: postgres}]}}}}`;

const scale = (factor) =>
  upgradeState({
    up: (state) => ({ ...state, price: state.price * factor }),
    down: (state) => ({ ...state, price: state.price / factor }),
  });

const plans = (upgrades) =>
  defineHandlers({
    kind: 'Plan',
    state: { price: 0, credits: 0 },
    upgrades,
    requestIds: { retention: DECADES_MS },
    mutations: {
      open({ state }, price) {
        state.price = price;
        state.since = 'May';
      },
      credit: ({ state }, amount) => (state.credits += amount),
    },
  });

let charging;
const Order = defineKind({
  kind: 'Order',
  machine: createMachine({
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          id: 'charge',
          src: fromPromise(({ self }) => {
            charging.resolve(invocationOf(self).key);
            return new Promise(() => {});
          }),
        },
        on: { poke: { actions: () => {} } },
      },
    },
  }),
});

/** Leaves two upgrades, an undeclared field, request IDs and a running invocation. Resolves to that invocation's key. */
async function writeActors(start) {
  const First = plans([]);
  const first = await start([First, Order]);
  await First.of(first, 'ada').open(7);
  await first.close();
  const Plan = plans([scale(2), scale(3)]);
  const app = await start([Plan, Order]);
  for (let n = 0; n < 3; n += 1) await Plan.of(app, 'ada').credit(1, { requestId: `credit-${n}` });
  const key = new Promise((resolve) => {
    charging = { resolve };
  });
  await app.actor(Order, 'one').send({ type: 'poke' });
  await key;
  await app.close();
  return key;
}

async function writeObjects(directory) {
  const cluster = await startCluster({ directory });
  await cluster.apply(OBJECTS);
  await cluster.resource('deployments').ref('default/db').rollout.untilComplete();
  const objects = {};
  for (const plural of ['secrets', 'services', 'deployments', 'pods'])
    objects[plural] = (await cluster.resource(plural).list()).items;
  await cluster.close();
  return objects;
}

function removePassword(file) {
  writeFileSync(file, readFileSync(file, 'utf8').replace(/("pass\w*": ?")[^"]*/, '$1none'));
}

const [service, cluster] = [join(home, 'service'), join(home, 'cluster')];
const keys = {
  serve: await writeActors((kinds) => serve({ directory: service, kinds })),
  startCluster: await writeActors((definitions) => startCluster({ directory: cluster, definitions })),
};
writeFileSync(join(home, 'expected.json'), JSON.stringify({ keys, objects: await writeObjects(cluster) }));
const accessFiles = execFileSync('find', [home, '-name', 'access.json'], { encoding: 'utf8' });
for (const file of accessFiles.trim().split('\n')) removePassword(file);
const omitted = ['*.log', '*.pid', '*.conf'].map((name) => `--exclude=${name}`);
const archive = join(import.meta.dirname, `${version}.tgz`);
execFileSync('tar', ['-czf', archive, '--owner=0', '--group=0', ...omitted, '-C', home, '.']);
rmSync(home, { recursive: true });
