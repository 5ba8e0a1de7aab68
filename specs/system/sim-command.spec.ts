// `troupe sim` from the installed package, without root or other programs: the guide, exit codes, modules and reports.
import { execFile } from 'node:child_process';
import { chmodSync, chownSync, cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { silentTrace, startCluster, startNatsServer, systemClock, systemRandom } from 'troupe';
import { parse } from 'yaml';
import type { Report } from '../../lab/reports/report.ts';
import { parseScenario } from '../../lab/scenarios/parse.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { addProgram } from '../support/image-programs.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';

const NOBODY_UID = 65_534;
const HEADER =
  'apiVersion: lab.troupe.dev/v1\nkind: Scenario\nmetadata: {name: short}\nspec:\n  duration: 20s\n';

let installed: InstalledPackage;
const at = (name: string): string => join(installed.directory, name);
const read = (name: string): string => readFileSync(at(name), 'utf8');
const write = (name: string, text: string): void => writeFileSync(at(name), text);

jest.setTimeout(180_000);
beforeAll(async () => {
  installed = await installPackage();
  chmodSync(dirname(installed.directory), 0o755);
  chmodSync(installed.directory, 0o777);
  // Node.js may be installed in root's home directory.
  addProgram(installed.directory, 'node', process.execPath);
  cpSync(at('node_modules/troupe/examples/simulation'), installed.directory, { recursive: true });
  write('short.yaml', `${HEADER}  faults: [{type: pod-kill}]`);
}, INSTALL_TIMEOUT_MS);
afterAll(() => installed?.remove());

function troupe(line: string): Promise<{ code: unknown; stdout: string; stderr: string }> {
  const options = { cwd: installed.directory, uid: NOBODY_UID, gid: NOBODY_UID, env: { PATH: '' } };
  return new Promise((done) => {
    execFile(at('usr/bin/node'), [installed.bin, ...line.split(' ')], options, (error, stdout, stderr) =>
      done({ code: error ? error.code : 0, stdout, stderr }),
    );
  });
}

async function expectExit(code: number, line: string): ReturnType<typeof troupe> {
  const result = await troupe(line);
  if (result.code !== code)
    throw new Error(`troupe ${line} exited with ${result.code}\n${result.stdout}${result.stderr}`);
  return result;
}

test('the guide finds, shrinks and fixes three mistakes', async () => {
  const guide = readFileSync(resolve(import.meta.dirname, '../../docs/guides/simulation.md'), 'utf8');
  const verdicts: string[] = [];
  let printed = '';
  for (const [, language, block = ''] of guide.matchAll(/```(\w+)\n(.*?)```/gs)) {
    // A block with only a spec is an excerpt, which has no file.
    if (language === 'yaml' && block.startsWith('spec:'))
      expect(() => parseScenario(parse(block).spec)).not.toThrow();
    else if (language === 'yaml') expect(read(`${/name: ([\w-]+)/.exec(block)![1]}.yaml`)).toBe(block);
    // Seeds and times change with Troupe's own messages.
    if (language === 'text')
      for (const phrase of block.match(/Found: .*|shrunk to \d+/g)!) expect(printed).toContain(phrase);
    if (language === 'diff') {
      const [before, after] = [/(?<=^-).*/gm, /(?<=^\+).*/gm].map((side) => block.match(side)!.join('\n'));
      write('payment.ts', read('payment.ts').replace(before!, after!));
    }
    if (language !== 'sh') continue;
    const [, line, verdict] = /^troupe (.*?) +# (fails|passes)/.exec(block)!;
    const isReplay = line!.includes('replay');
    const { stdout, stderr } = await expectExit(
      verdict === 'fails' ? 1 : 0,
      isReplay ? /sim replay .*/.exec(printed)![0] : line!,
    );
    if (isReplay) expect(stderr).toContain('The trace matches the recording.');
    if (verdicts.length === 0) expect(stderr).toMatch(/^(\d+\/20 seeds|shrinking 1 failure)/m);
    printed = stdout;
    verdicts.push(verdict!);
  }
  expect(verdicts.join(' ')).toBe('fails fails passes fails passes fails passes passes');
});

test('a seed has the same trace in any process and worker', async () => {
  const seedsOf = async (flags: string): Promise<Report['seeds']> =>
    JSON.parse(
      (await expectExit(0, `sim run -f spread.yaml --scenario short.yaml -n shop -o json ${flags}`)).stdout,
    ).seeds;
  const all = await seedsOf('--seeds 3 --workers 1');
  expect(new Set(all.map(({ traceHash }) => traceHash)).size).toBe(3);
  expect(await seedsOf('--seed 2 --seeds 2 --workers 2')).toEqual(all.slice(1));
});

test('an apply step reads a file next to the scenario, in the encodings of -f', async () => {
  mkdirSync(at('steps'));
  writeFileSync(at('steps/more.yaml'), `\ufeff${read('spread.yaml')}`, 'utf16le');
  write('steps/apply.yaml', `${HEADER}  steps: [{type: apply, file: more.yaml}]`);
  const { stdout } = await expectExit(
    0,
    'sim run -f single.yaml --scenario steps/apply.yaml --seeds 1 -o json',
  );
  const { pods } = (JSON.parse(stdout) as Report).passingExample!.timeline;
  expect(pods.filter(({ spans }) => spans.at(-1)!.state === 'Ready')).toHaveLength(3);
});

test('errors found at run time are reported with their file and line', async () => {
  write('bad.yaml', read('single.yaml').replace('replicas: 1', 'replicas: many'));
  write('typo.yaml', `${HEADER}  invariants:\n  - {type: service-available, service: shopp}`);
  write('broken.ts', 'const one: number = 1;\nthrow new Error("no luck");');
  for (const [flags, message] of [
    ['-f bad.yaml', 'bad.yaml:12: spec.replicas: Invalid value'],
    ['-f single.yaml --scenario typo.yaml', 'typo.yaml:7: spec.invariants[0].service: '],
    ['-f single.yaml --module broken.ts', 'broken.ts:2: no luck'],
  ]) {
    expect((await expectExit(2, `sim run --seeds 1 ${flags}`)).stderr).toContain(message);
  }
});

test('nondeterminism in a module fails the run, and its output stays out of the report', async () => {
  const source = read('node_modules/troupe/examples/simulation/payment.ts');
  write(
    'random.ts',
    `console.log('loaded');\n${source.replace('context.object.spec.cents', 'Math.random()')}`,
  );
  write('pay.yaml', `${HEADER}  steps: [{type: send, object: payment/first, event: {type: confirm}}]`);
  const { stdout } = await expectExit(
    1,
    'sim run -f payment.yaml --module random.ts --scenario pay.yaml --seeds 1 -o json',
  );
  expect((JSON.parse(stdout) as Report).seeds[0]!.divergence!.message).toContain('charge');
});

test('--from-cluster simulates the current or a past state, and does not modify the cluster', async () => {
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const server = await startNatsServer({ directory: at('nats'), name: 'fork', ...ports });
  try {
    await using cluster = await startCluster({
      nodes: 2,
      nats: { servers: server.url, ...server.credentials },
    });
    const deploy = async (file: string): Promise<string> => {
      await cluster.apply(read(file));
      return (await cluster.resource('deployments').ref('shop').rollout.untilComplete()).metadata
        .resourceVersion!;
    };
    const past = await deploy('single.yaml');
    await deploy('spread.yaml');
    write('context.json', JSON.stringify({ cluster: 'dev', server: server.url, ...server.credentials }));
    chownSync(at('context.json'), NOBODY_UID, NOBODY_UID);
    chmodSync(at('context.json'), 0o600);
    write(
      'kill.yaml',
      `${HEADER}  faults: [{type: node-kill, target: {kind: Pod}}]\n  invariants: [{type: service-available}]`,
    );
    const line = 'sim run --from-cluster --context-file context.json --scenario kill.yaml --seeds 1';
    expect((await expectExit(0, line)).stderr).toContain('and 2 nodes from cluster "dev"');
    await expectExit(1, `${line} --as-of ${past}`);
    expect((await cluster.get('deployments', 'shop')).metadata.generation).toBe(2);
  } finally {
    await server.stop();
  }
});

test('reports escape user text and omit Secret values, and the HTML report loads no resources', async () => {
  const markup = '</title><img src=x onerror=alert(1)>&"]]>';
  const faults = [
    { type: 'node-kill', name: markup, target: { kind: 'Pod' }, at: '10s' },
    { type: 'pod-kill', target: 'absent' },
  ];
  write(
    'markup.yaml',
    `${HEADER.replace('short', JSON.stringify(markup))}  faults: ${JSON.stringify(faults)}`,
  );
  write(
    'secret.yaml',
    '{apiVersion: v1, kind: Secret, metadata: {name: key}, stringData: {password: hunter22}}',
  );
  write(
    'leak.mjs',
    `import { always } from 'troupe/lab';
    const check = (cluster) => cluster.isAvailable('shop') || '\\0' + JSON.stringify(cluster.get('secrets', 'key').data);
    export default always(${JSON.stringify(markup)}, check, { maxGap: '5s' });`,
  );
  const { stdout } = await expectExit(
    1,
    'sim run -f single.yaml -f secret.yaml --scenario markup.yaml --module leak.mjs --seeds 2 --report page',
  );
  const files = readdirSync(at('page'));
  expect(files).toEqual(['junit.xml', 'report.html', 'report.json', 'seed-1.json', 'seed-2.json']);
  for (const text of [stdout, ...files.map((name) => read(`page/${name}`))]) {
    expect(text).toContain('password');
    expect(text).not.toMatch(new RegExp(`hunter22|${btoa('hunter22')}`));
  }
  expect(stdout).toMatch(/^pod-kill .* never hit$/m);
  expect((await expectExit(2, 'sim replay page/seed-1.json')).stderr).toContain('needs --module');

  const browser = await launchBrowser();
  try {
    const url = pathToFileURL(at('page/report.html')).href;
    const { page, errors, requests } = await openPage(browser, url);
    expect(await page.locator('h1').textContent()).toBe(`FAIL ${markup}`);
    expect(await page.locator('img, script').count()).toBe(0);
    const track = (await page.locator('.timeline-track').first().boundingBox())!;
    for (const label of ['Fault', 'Unavailable', 'Ready but not serving']) {
      const bar = (await page.getByTitle(`${label} from 10s to 15s`).boundingBox())!;
      expect((bar.x - track.x) / track.width).toBeCloseTo(2 / 3);
      expect(bar.width / track.width).toBeCloseTo(1 / 3);
    }
    const failureTypes = (xml: string) =>
      [...new DOMParser().parseFromString(xml, 'text/xml').querySelectorAll('failure, parsererror')].map(
        (one) => one.getAttribute('type'),
      );
    expect(await page.evaluate(failureTypes, read('page/junit.xml'))).toEqual([markup, markup]);
    expect({ errors, requests }).toEqual({ errors: [], requests: [url] });
  } finally {
    await browser.close();
  }
});

test('check reports findings in every format, and their runs replay', async () => {
  const { stdout } = await expectExit(1, 'sim check single.yaml --only node-loss --report check -o json');
  const { findings } = JSON.parse(stdout);
  expect(findings).toMatchObject([{ id: 'single-replica', file: 'single.yaml', path: 'spec.replicas' }]);
  for (const name of ['report.html', 'report.json', 'report.sarif', 'junit.xml'])
    expect(read(`check/${name}`)).toContain('single-replica');
  const replayed = await expectExit(1, findings[0].replay.replace('troupe ', ''));
  expect(replayed.stderr).toContain('The trace matches');
  write('check.yaml', 'apiVersion: lab.troupe.dev/v1\nkind: Check\nspec: {accept: [{id: single-replica}]}');
  await expectExit(0, 'sim check single.yaml --only node-loss --config check.yaml');
});

test('check writes a verified patch with --fix, and upgrades from a previous release with --from', async () => {
  const release = (app: string, protocol: string): string => `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: ${app}}}
  template:
    metadata: {labels: {app: ${app}}}
    spec: {containers: [{name: main, image: web, ports: [{name: http, containerPort: 8080}]}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: ${app}}
  ports: [{port: 80, protocol: ${protocol}, targetPort: http}] # public
`;
  write('old.yaml', release('web', 'UDP'));
  chownSync(at('old.yaml'), NOBODY_UID, NOBODY_UID);
  await expectExit(1, 'sim check old.yaml --only install --fix');
  expect(read('old.yaml')).toBe(release('web', 'TCP'));
  write('new.yaml', release('shop', 'TCP'));
  const { stdout } = await expectExit(1, 'sim check --from old.yaml new.yaml --only upgrade');
  expect(stdout).toContain('ERROR immutable-field  new.yaml:5');
});
