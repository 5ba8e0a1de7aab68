// Members and hosts that join inherit the cluster's settings. Their containers are simulated.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { isPortFree } from '../../messaging/nats-server/process.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { leftovers, until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';

jest.setTimeout(600_000);

const root = mkdtempSync('/tmp/troupe-settings-');
const machine = (name: string, last: number) =>
  new Machine(name, `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}.${last}`, join(root, name));
const [first, second, host] = [machine('m1', 21), machine('m2', 22), machine('h1', 23)];
const planOf = ({ directory }: Machine) => readPlan(statePaths(directory))!;
const log = join(root, 'audit.log');
const policyFile = join(root, 'policy.json');
const rules = [{ level: 'Request' }];
const hostToken = async () => ({
  TROUPE_TOKEN: (await first.must(['token', 'create', '--role', 'host'])).trim(),
});

async function auditLine(): Promise<string | undefined> {
  const { stdout } = await first.run(['doctor']);
  return /^\S+ +audit .*/m.exec(stdout)?.[0].replace(/ +/g, ' ');
}

let invitation: string;

beforeAll(async () => {
  writeFileSync(policyFile, JSON.stringify({ apiVersion: 'audit.k8s.io/v1', kind: 'Policy', rules }));
  const own = ['--node', 'm1', '--runtime', 'simulated', '--listen', first.address];
  await first.must(['up', '--detach', ...own, '--max-replicas', '77', ...first.apiListen, ...WAIT]);
  invitation = await first.must(['member', 'invite', '--uses', '1']);
});

afterAll(async () => {
  const left = [];
  for (const one of [host, second, first]) {
    await one.run(['down', '--yes']);
    left.push(...(await leftovers(one.directory)));
  }
  rmSync(root, { recursive: true });
  expect(left).toEqual([]);
});

step('a restart of nats-server does not warn about the events that it has lost', async () => {
  const audit = ['--audit-log-path', log, '--audit-policy-file', policyFile];
  const result = await first.run(['up', '--detach', '--websocket-listen', first.address, ...audit, ...WAIT]);
  expect(result).toMatchObject({
    code: 0,
    stderr: expect.not.stringMatching(/does not exist|give the same/),
  });
  // The other machines do not have it.
  rmSync(policyFile);
});

step('a member inherits the flags that were given after the invitation too, at its own address', async () => {
  expect(await second.join(invitation)).toMatchObject({ code: 0 });
  expect(planOf(second).audit).toMatchObject({ path: log, policy: { rules } });
  for (const port of [6443, 8443]) expect(await isPortFree(second.address, port)).toBe(false);
});

step('a host inherits them, with a log of its own', async () => {
  await host.must(['host', 'join', '--name', 'h1', ...WAIT], await hostToken());
  expect(planOf(host)).toMatchObject({
    audit: { path: join(root, 'audit-h1.log'), policy: { rules } },
    clusterLimits: { maxReplicas: 77 },
  });
  expect(await auditLine()).toBe('ok audit on for h1, m1-host, m2-host');
});

step('so does a host in the foreground', async () => {
  const words = [first.main, 'host', '--name', 'h2', '--directory', join(root, 'h2')];
  const child = spawn(process.execPath, words, {
    env: { ...process.env, ...(await hostToken()) },
    stdio: 'ignore',
  });
  const exited = once(child, 'exit');
  try {
    await until('it has a log', () => existsSync(join(root, 'audit-h2.log')) || undefined);
    expect(JSON.parse(readFileSync(join(root, 'h2/nats/audit-policy.json'), 'utf8'))).toMatchObject({
      rules,
    });
  } finally {
    child.kill();
    await exited;
  }
});

step('a change on one member names the others, and doctor fails until they have it', async () => {
  const forget = ['--forget', 'audit-log-path', '--forget', 'audit-policy-file'];
  const { stderr } = await second.run(['up', '--detach', ...forget, ...WAIT]);
  expect(stderr).toContain('give the same --audit-log-path, --audit-policy-file to the other members');
  expect(stderr).toContain('give the same --audit-log-path, --audit-policy-file to these hosts: h1');
  expect(await auditLine()).toMatch(/^MISSING audit on for h1, m1-host, but off for m2-host/);
});

step('an erased host joins again after the command that the error names', async () => {
  await host.must(['down', '--yes']);
  const token = await hostToken();
  const joinAgain = () => host.run(['host', 'join', '--name', 'h1', ...WAIT], token);
  const [, command] = /run "troupe (credential revoke host\/h1)"/.exec((await joinAgain()).stderr)!;
  await first.must(command!.split(' '));
  expect(await joinAgain()).toMatchObject({ code: 0 });
});
