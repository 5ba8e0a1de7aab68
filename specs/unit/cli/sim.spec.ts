// `troupe sim` and `troupe lab run` reject invalid input with exit code 2 before they start anything.
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Rig } from './rig.ts';

const scenario = (fault: string): string =>
  `apiVersion: lab.troupe.dev/v1\nkind: Scenario\nmetadata: {name: test}\nspec:\n  faults:\n  - ${fault}`;
const files = {
  'app.yaml': readFileSync('examples/simulation/single.yaml', 'utf8'),
  'broken.yaml': 'kind: Pod\n  x: [',
  'nameless.yaml': 'apiVersion: v1\nkind: Pod\nmetadata: {}',
  'typo.yaml': scenario('{type: node-kil}'),
  'acks.yaml': scenario('{type: write-ack-loss}'),
  'subject.yaml': scenario('{type: serial, steps: [{type: message-loss, subject: node.>}]}'),
};

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
afterAll(() => rig.stop());

test.each([
  ['sim', 'a command is required'],
  ['sim run', 'no objects to test'],
  ['sim run --seads 3', 'unknown flag: --seads'],
  ['sim run -f app.yaml --seeds 0', 'invalid argument "0" for "--seeds"'],
  ['sim run -f app.yaml -o xml', 'invalid argument "xml" for "--output"'],
  [
    'sim run -f app.yaml --profile k8s',
    'invalid argument "k8s" for "--profile" flag: must be troupe or kubernetes',
  ],
  ['sim run -f app.yaml --as-of 5', '--as-of requires --from-cluster'],
  ['sim run -f app.yaml --report package.json', 'invalid argument for "--report" flag: cannot write'],
  ['sim run -f broken.yaml', 'error parsing broken.yaml: line '],
  ['sim run -f nameless.yaml', 'nameless.yaml:3: metadata.name: '],
  ['sim run -f app.yaml --scenario typo.yaml', 'typo.yaml:6: spec.faults[0].type: Unsupported value'],
  ['sim check', 'no manifests to check'],
  ['sim check broken.yaml', 'error parsing broken.yaml: line '],
  ['sim check typo.yaml', 'no objects to check in typo.yaml'],
  ['sim check app.yaml --fail-on old', 'invalid argument "old" for "--fail-on"'],
  ['sim check app.yaml --fail-on new', '--fail-on new needs a release'],
  ['sim check app.yaml --only drain', 'invalid argument "drain" for "--only"'],
  [
    'sim check app.yaml -o xml',
    'invalid argument "xml" for "--output" flag: must be json, junit, html or sarif',
  ],
  [
    'sim check app.yaml --accept single-replica',
    'invalid argument "single-replica" for "--accept" flag: annotate the object',
  ],
  ['sim check app.yaml --config typo.yaml', 'typo.yaml:2: kind: Unsupported value'],
  ['sim nats --server nats://127.0.0.1:1 -- true', '--server does not apply'],
  ['sim nats --runs 0 -- true', 'invalid argument "0" for "--runs"'],
  ['sim replay', 'missing required argument'],
  ['sim replay package.json', 'package.json is not a replay file'],
  ['lab run -f app.yaml', 'lab run needs --scenario'],
  ['lab run --seeds 3', 'unknown flag: --seeds'],
  [
    'lab run -f app.yaml --scenario acks.yaml',
    'acks.yaml:6: spec.faults[0].type: Forbidden: only troupe sim run supports write-ack-loss',
  ],
  [
    'lab run -f app.yaml --scenario subject.yaml',
    'subject.yaml:6: spec.faults[0].steps[0].subject: Forbidden',
  ],
])('troupe %s fails with exit code 2', async (line, message) => {
  expect(await rig.run(line, { files })).toMatchObject({
    code: 2,
    out: '',
    err: expect.stringContaining(`error: ${message}`),
  });
});

test.each(['sim run --scenario typo.yaml', 'lab run --scenario typo.yaml', 'lab run'])(
  'troupe %s leaves no earlier report after invalid input',
  async (verb) => {
    const report = mkdtempSync(join(tmpdir(), 'troupe-report-'));
    writeFileSync(join(report, 'junit.xml'), '');
    const { code } = await rig.run(`${verb} -f app.yaml --report ${report}`, { files });
    const left = readdirSync(report);
    rmSync(report, { recursive: true });
    expect({ code, left }).toEqual({ code: 2, left: [] });
  },
);
