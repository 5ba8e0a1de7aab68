// Certificates after a suspend. Each server starts with its wall clock in the past, and wakes today.
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { parse } from 'yaml';
import { openGateway } from '../../daemon/gateway/open.ts';
import { MemberSupervision } from '../../daemon/members/supervision.ts';
import {
  type ClusterPlan,
  nodeResourceNames,
  type StateDirectory,
  statePaths,
  writePlan,
} from '../../daemon/state/state-directory.ts';
import { SupervisedNatsServer } from '../../daemon/supervision/supervised-process.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { startCluster } from '../../index.ts';
import { serverPaths } from '../../messaging/nats-server/configuration.ts';
import type { Clock } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { isApiValidFor } from '../support/api-certificate.ts';
import { until } from '../support/real-cluster.ts';
import { servesCertificate } from '../support/served-certificate.ts';
import { suspend } from '../support/suspend.ts';

const ASLEEP_MS = 400 * 86_400_000;
const realNow = Date.now;

let paths: StateDirectory;
let plan: ClusterPlan;
let clock: Clock;

beforeEach(() => {
  paths = statePaths(mkdtempSync('/tmp/troupe-spec-'));
  const names = nodeResourceNames(paths.directory);
  plan = {
    ...names,
    cluster: 'dev',
    node: 'n1',
    runtime: 'simulated',
    privateServer: false,
    syncAlways: false,
  };
  clock = { ...systemClock(), now: () => realNow() - ASLEEP_MS };
});
afterEach(() => {
  Date.now = realNow;
  rmSync(paths.directory, { recursive: true });
});

async function expectRenewal(read: () => Buffer): Promise<void> {
  const isValid = () => Date.parse(new X509Certificate(read()).validTo) > realNow();
  expect(isValid()).toBe(false);
  suspend(clock, ASLEEP_MS);
  await until('the renewal', () => isValid() || undefined, 60_000);
}

async function expectApiRenewal(kubeconfig: string): Promise<void> {
  await expect(isApiValidFor(kubeconfig, '127.0.0.1')).rejects.toThrow('certificate has expired');
  const user = () => parse(readFileSync(kubeconfig, 'utf8')).users[0].user;
  await expectRenewal(() => Buffer.from(user()['client-certificate-data'], 'base64'));
  expect(await isApiValidFor(kubeconfig, '127.0.0.1')).toBe(true);
}

test("a host renews its API's certificate and the kubeconfig", async () => {
  await using cluster = await startCluster();
  writePlan(paths, plan);
  const world = { ...cluster.hosts[0]!.kernel.world, clock };
  const { signal } = new AbortController();
  const gateway = openGateway({ directory: paths.directory, cluster: 'dev', world, signal })!;
  try {
    await until('the kubeconfig', () => existsSync(paths.kubeconfig) || undefined);
    await expectApiRenewal(paths.kubeconfig);
  } finally {
    await gateway.stop();
  }
}, 120_000);

test("an embedded cluster renews its API's certificate and the kubeconfig", async () => {
  Date.now = () => clock.now();
  await using cluster = await startCluster({ api: true });
  await expectApiRenewal(cluster.kubeconfigPath!);
}, 120_000);

test("the supervisor renews the nats-server's certificate", async () => {
  const { address } = await readComputerInfo();
  plan = { ...plan, privateServer: true, listen: { address } };
  const log = () => {};
  // The supervisor connects at the start, so the first certificate must be valid today.
  suspend(clock, ASLEEP_MS - 70 * 86_400_000);
  const stopping = new AbortController();
  const { signal } = stopping;
  const member = new MemberSupervision({ paths, plan, clock, log, signal, saveContexts: async () => {} });
  const supervised = new SupervisedNatsServer(paths, plan, clock, log, member);
  const fingerprint = () =>
    new X509Certificate(readFileSync(serverPaths(paths.nats).certificate)).fingerprint256;
  await supervised.start();
  const monitoring = supervised.waitForExit(signal);
  try {
    const first = fingerprint();
    suspend(clock, 70 * 86_400_000);
    await until('the renewal', () => fingerprint() !== first || undefined, 60_000);
    expect(await servesCertificate(supervised.server!.url, fingerprint())).toBe(true);
  } finally {
    stopping.abort();
    await monitoring;
    await member.finish();
    await supervised.server!.stop();
  }
}, 120_000);
