// The dashboard from the installed package: the command on a real NATS with limited credentials, the replay of a
// failing seed, and the library.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { launchBrowser, openPage } from '../support/browser.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { bindingOf } from '../support/rbac.ts';
import { startRealCluster } from '../support/real-cluster.ts';
import { deployment } from '../support/shop.ts';

let installed: InstalledPackage;
let browser: Browser;

jest.setTimeout(180_000);
beforeAll(async () => {
  [installed, browser] = await Promise.all([installPackage(), launchBrowser()]);
  cpSync(join(installed.directory, 'node_modules/troupe/examples/simulation'), installed.directory, {
    recursive: true,
  });
}, INSTALL_TIMEOUT_MS);
afterAll(() => Promise.all([installed?.remove(), browser?.close()]));

const untilVisible = (page: Page, selector: string, hasText?: string | RegExp) =>
  page.locator(selector, { hasText }).first().waitFor();

/** Runs Node.js until the result is disposed, and opens the link that it prints. */
async function serve(...args: string[]) {
  const child = spawn(process.execPath, args, { cwd: installed.directory });
  const exited = once(child, 'exit');
  const failed = child.stderr.toArray().then((parts) => Promise.reject(new Error(parts.join(''))));
  const [printed] = await Promise.race([once(child.stdout, 'data'), failed]);
  const url = String(printed).trim();
  const { page, errors } = await openPage(browser, url);
  return {
    page,
    go: (route: string) => page.goto(url.replace(/#.*/, `#/${route}`)),
    async [Symbol.asyncDispose]() {
      child.kill('SIGINT');
      const [code] = await exited;
      await page.context().close();
      expect([code, errors.filter((error) => !error.startsWith('Failed to load resource'))]).toEqual([0, []]);
    },
  };
}

test('a limited user sees only what the roles allow, and loses access when the binding is deleted', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const { client } = cluster;
    await client.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'other' } });
    await client.apply(deployment('theirs', 1) as never, { namespace: 'other' });
    await client.apply({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 's' } });
    const issued = await cluster.troupe(
      'kubeconfig',
      'create',
      'ann',
      '--nats',
      join(installed.directory, 'ann'),
    );
    await client.apply(bindingOf('ann', 'ClusterRole/view', 'default'));
    await using ann = await serve(installed.bin, 'dashboard', '--context-file', issued.stdout.trim());
    const { page, go } = ann;
    await client.apply(deployment('hers', 1) as never);
    await untilVisible(page, '.notice', /Hidden by your roles.*Node/);
    // She may list NetworkPolicies, but not the StorageClasses that the diagnosis of a claim reads.
    const object = (apiVersion: string, kind: string, spec: object) => ({
      apiVersion,
      kind,
      metadata: { name: 'a' },
      spec,
    });
    const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
    await client.apply([
      object('v1', 'PersistentVolumeClaim', { ...claim, storageClassName: 'fast' }),
      object('v1', 'Service', { selector: { app: 'hers' }, ports: [{ port: 80 }] }),
      object('networking.k8s.io/v1', 'NetworkPolicy', { podSelector: {} }),
    ] as never);
    await untilVisible(page, '.problems article', /^BlockedByNetworkPolicy.*Service a Failing/);
    await page.locator('.chip[data-health=good]', { hasText: 'hers-' }).click();
    await untilVisible(page, '.panel .containers tr', 'Running');
    expect(await page.content()).not.toContain('theirs');
    await page.getByRole('link', { name: 'Open pod' }).click();
    await page.getByRole('link', { name: 'Logs' }).click();
    await untilVisible(page, '.empty', 'The log is empty');
    await page.getByRole('link', { name: 'Scheduling' }).click();
    await untilVisible(page, '.empty', 'cannot list resource "nodes"');

    await go('timeline?object=deployments.default.hers');
    await untilVisible(page, '.timeline-bar', 'running');
    await page.getByLabel('Previous change').click();
    await untilVisible(page, 'main[aria-busy=false] .object', 'hers');
    for (const [route, resource] of [
      ['map?namespace=other', 'pods'],
      ['actor?object=secrets.default.s', 'secrets'],
      ['conversation?object=deployments.other.theirs', 'deployments'],
      ['actor?object=nodes._.n1', 'nodes'],
    ]) {
      await go(route!);
      await untilVisible(
        page,
        '.empty',
        new RegExp(`Your roles do not allow this.*"ann" cannot \\w+ resource "${resource}"`),
      );
    }

    await go('map');
    await untilVisible(page, '.chip', 'hers-');
    await client.delete('rolebindings', 'ann');
    await untilVisible(page, '.empty', 'Your roles do not allow this');
    expect(await page.content()).not.toContain('hers-');
    await cluster.troupe('kubeconfig', 'revoke', 'ann');
    await untilVisible(page, '.connection', 'Offline');
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
});

async function failingSeed(flags: string, report: string): Promise<string> {
  const run = installed.run(installed.bin, ...`sim run ${flags} --report ${report}`.split(' '));
  await expect(run).rejects.toThrow('Found: ');
  return join(
    report,
    readdirSync(join(installed.directory, report)).find((name) => name.startsWith('seed-'))!,
  );
}

test("a failing seed opens at its violation, with the report's timeline", async () => {
  const file = await failingSeed('-f single.yaml --scenario node-loss.yaml --seeds 12', 'loss');
  await using replay = await serve(installed.bin, 'dashboard', '--replay', file);
  const { page, go } = replay;
  await untilVisible(page, '[role=alert]', 'Violated: service-available');
  await untilVisible(page, '.timeline-lane', 'node-kill');
  await untilVisible(page, '.timeline-marker', 'Violated at');
  await page.locator('.problems a', { hasText: 'NotReady' }).first().click();
  await untilVisible(page, '.panel .state.current', 'silent');
  await page.getByRole('slider').fill('0');
  await untilVisible(page, '.panel .state.current', 'ready');
  await untilVisible(page, '.entries .object', '1 endpoint');
  await go('conversation?object=deployments.default.shop');
  await untilVisible(page, '.sequence li[title^="API to shop"]');
  await untilVisible(page, '.arrow.request', 'run');
  await untilVisible(page, '.sequence li', /node.reported.*running/);
});

test("a replay shows the statechart of the user's kind", async () => {
  const file = await failingSeed(
    '-f payment.yaml --module payment.ts --scenario host-crash.yaml --seeds 5',
    'pay',
  );
  await expect(installed.run(installed.bin, 'dashboard', '--replay', file)).rejects.toThrow('needs --module');
  await using replay = await serve(installed.bin, 'dashboard', '--replay', file, '--module', 'payment.ts');
  await replay.page.locator('.map a[title^=Payment]').first().click();
  await untilVisible(replay.page, '.panel .state', 'charging');
  await untilVisible(replay.page, '.panel .state.current');
});

test('the library serves the dashboard, and the process exits when the cluster is closed', async () => {
  const program = `
    const cluster = await require('troupe').startCluster();
    console.log((await cluster.dashboard()).url);
    process.once('SIGINT', () => cluster.close());`;
  await using served = await serve('--input-type=commonjs', '--eval', `(async () => {${program}})()`);
  await untilVisible(served.page, '.nodes .object', 'n1');
});
