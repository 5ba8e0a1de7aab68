// Checks the structure of the source: the layer order, dead files, size limits, APIs that only adapters may use, and
// paths in the documentation. The rules and their exceptions are here. The checks are in specs/support/tidy, and
// tidy-checks.spec.ts shows that each of them can fail.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { KINDS } from '../../schemas/built-in-kinds.ts';
import { CLUSTER_KIND_NAMES } from '../../schemas/cluster-kind-names.ts';
import { parseSources } from '../support/tidy/cache.ts';
import * as checks from '../support/tidy/checks.ts';

const ROOT = resolve(import.meta.dirname, '../..');

/** The layers in order. A folder may import only itself and earlier layers. */
const LAYERS = [
  'schemas|migrations/objects|migrations/backups',
  'browser',
  'messaging|migrations/store',
  'migrations/records|migrations/state-directory/agent-files',
  'actors/runtime',
  'client',
  'actors/flow-control',
  'actors/machines',
  'actors/resources',
  'actors/access',
  'actors/admission',
  'actors/volume',
  'actors/pod',
  'actors/node/ports',
  'actors/node/agent',
  'actors/node',
  'actors/service',
  'actors/workload',
  'actors/cluster',
  'actors/user-kinds',
  'actors',
  'drivers',
  'drivers/computer',
  'gateway',
  'daemon|migrations|migrations/store/revived',
  'dashboard/model',
  'dashboard/server',
  'dashboard',
  'library',
  'lab',
  'cli',
  'index',
  'bench|examples',
  'specs',
];
const KERNEL = ['actors/runtime', 'actors/machines', 'actors/resources'];
/** The files of schemas/ that the runtime may import. None of them knows an object. */
const GENERAL_SCHEMAS = /^schemas\/(errors|back-off|group-by|json|time|version)\.ts$/;
/** The two kinds that actors/resources implements itself: Events, and the definitions of users' kinds. */
const RESOURCE_KINDS = ['Event', 'CustomResourceDefinition'];

/** The code of a cluster. `troupe/actors` loads only the files of it that `USED_BY_ACTORS` lists. */
const OF_CLUSTER = new RegExp(
  [
    '^actors/(host\\.ts|(access|admission|volume|pod|node|service|workload)/)',
    '^actors/cluster/(namespace|configuration|api-service|joining)',
    '^(drivers|gateway|daemon|dashboard|lab|cli)/',
    '^library/(cluster|connect)\\.ts',
    '^schemas/((built-in-)?kinds\\.ts|(autoscaler|diagnosis|extension|flow-control|pod|service|volume|workload)/)',
  ].join('|'),
);
const USED_BY_ACTORS = [
  // The grant of a limited service, and the permissions of a user who acts on other actors
  'actors/access/authorizer.ts',
  'actors/access/nats-verbs.ts',
  'actors/access/rules.ts',
  'actors/access/service-grant.ts',
  // The conversion webhook of a CustomResourceDefinition
  'actors/admission/webhooks/call.ts',
  'schemas/extension/client-config.ts',
  'schemas/service/backends.ts',
  // The contexts of the nats command
  'daemon/nats-context.ts',
  // Schedules, and the client's rollouts
  'schemas/workload/cron-grammar.ts',
  'schemas/workload/month-end.ts',
  'schemas/workload/schedule.ts',
  'schemas/workload/well-known-keys.ts',
];
/** The programs that need the schemas of a cluster's kinds. specs/system/start-up.spec.ts checks the command. */
const WITH_CLUSTER_KINDS = [
  'index.ts',
  'lab/index.ts',
  'actors/host.ts',
  'dashboard/server/cluster-source.ts',
];

/** Specs contain tables of cases, and expected strings stay on one line. */
const MAX_SPEC_LINES = 500;
const MAX_SPEC_WIDTH = 150;
const MAX_FUNCTION_LINES = 70;
const MAX_LINE_WIDTH = 120;
/** Most are in public types, and untyped-fields.spec.ts shows the programs that need them. */
const MAX_UNTYPED = 32;

/**
 * Adapters are the real or simulated implementations of ports. They may use time, randomness, sockets, files and
 * processes.
 */
const ADAPTERS = [
  'messaging/system/',
  'messaging/nats/',
  'messaging/nats-server/',
  'client/copy/',
  'client/forward/',
  'client/images/',
  'drivers/runtime/',
  'drivers/network/',
  'drivers/files/real',
  'drivers/volumes/real',
  'drivers/storage/real',
  'drivers/storage/disk-space.ts',
  'drivers/storage/csi/',
  'drivers/probes/real',
  'drivers/nats-proxy/real',
  'drivers/disk/real',
  'drivers/dns/real',
  'drivers/health/real',
  'drivers/metrics/real',
  'drivers/pressure/real',
  'drivers/computer/',
  'lab/explore/types/',
  'lab/reports/files.ts',
  'lab/explore/samples-file.ts',
  'lab/registry/',
  'lab/machines/',
  'lab/nats/real/',
  'lab/programs/process.ts',
  'lab/programs/real/',
  'lab/operator/proxy.ts',
  'daemon/',
  'migrations/state-directory/',
  'dashboard/server/',
  'dashboard/app/',
  'cli/',
  'gateway/server',
  'library/http/node-adapter.ts',
  'browser/',
  'bench/',
  'examples/',
  'specs/',
];

/** The places that classify a message, because its source has no code for the case. */
const MESSAGE_READERS = [
  // JavaScript's own errors have no code, and name a missing value or a field only in their text.
  'lab/explore/bare-events.ts',
  'lab/explore/clients.ts',

  // A receiver of 0.6.0 gives no details for a message that a later one has overtaken.
  'actors/runtime/ledger/deliveries.ts',
  // Kubernetes' VolumeSnapshotError has only a message and a time.
  'cli/volumes/catalog.ts',
  // As in Kubernetes, only the message of a Killing Event says that a probe has failed.
  'lab/machines/scenario/exit-causes.ts',
  'lab/sim/problems.ts',
  // Some errors of fetch, pg, ioredis and NATS have no code.
  'lab/machines/testing/no-answer.ts',
  // It removes a container's log from a message, which can be wrapped in that of a user's error.
  'schemas/last-lines.ts',
  // nats-server and its client
  'messaging/nats/',
  'daemon/members/replica-guard.ts',
  // Container runtimes and system tools
  'actors/node/ports/runtime.ts',
  'drivers/',
  'cli/docker/start.ts',
  'client/command-output.ts',
  'cli/docker/engine.ts',
  // The packages commander, tar-stream and yaml, and Helm
  'cli/run.ts',
  'client/images/archive.ts',
  'schemas/yaml/syntax.ts',
  'cli/sim/render.ts',
  // Kubernetes' wording in Events, conditions and responses
  'schemas/diagnosis/',
  'lab/check/cause.ts',
  'lab/engine/refusal.ts',
  'lab/operator/proxy.ts',
];

/** Folders that may import gRPC. */
const GRPC = ['drivers/runtime/', 'drivers/storage/csi/', 'examples/'];

/** What may print to the console. */
const PRINTERS = [
  'browser/options.ts',
  'messaging/system/standard-error.ts',
  'lab/explore/types/type-reader.ts',
  'examples/assistant/',
  'examples/booking/',
  'examples/chaos/services/',
  'examples/kinds/',
  'examples/previews/main.ts',
  'cli/',
  'bench/',
  'specs/',
];

const twinsIn = (folder: string, names: string) =>
  names.split(' ').flatMap((name) => [`${folder}/${name}-buggy.ts`, `${folder}/${name}-fixed.ts`]);

/** The package's exports, the bundled or executable programs, and the examples. */
const ENTRY_POINTS = [
  'index.ts',
  'library/actors/index.ts',
  'browser/index.ts',
  'lab/index.ts',
  'cli/main.ts',
  'cli/sim/sim-worker.ts',
  'lab/explore/types/type-reader.ts',
  'daemon/dns/main.ts',
  'daemon/nats-proxy/main.ts',
  'daemon/worker/task-worker.ts',
  'dashboard/app/main.tsx',
  'bench/main.ts',
  'bench/outages/replica.ts',
  'bench/part.ts',
  'bench/replica.ts',
  'bench/restate/compare.ts',
  'bench/restate/service.ts',
  'bench/versus/fake-kubelet.ts',
  'bench/versus-node/turn.ts',
  'examples/assistant/page.tsx',
  'examples/assistant/server.ts',
  'examples/booking/page.tsx',
  'examples/booking/provider.ts',
  'examples/booking/server.ts',
  ...twinsIn('examples/chaos/services', 'order transfer'),
  'examples/csi-loop/driver.ts',
  'examples/kinds/booking.ts',
  'examples/kinds/database.ts',
  'examples/kinds/device-demo.ts',
  'examples/kinds/fan-out.ts',
  'examples/kinds/saga-demo.ts',
  'examples/kinds/saga-seeds.ts',
  'examples/kinds/sandbox-demo.ts',
  'examples/kinds/sandbox-service.ts',
  'examples/kinds/service.ts',
  'examples/nats-volumes.ts',
  'examples/previews/main.ts',
  'examples/simulation/payment.ts',
];

/** Source files that only specs import: the inputs of the generated reference, and in-memory drivers. */
const USED_BY_SPECS = [
  'actors/fact-messages.ts',
  'actors/messages.ts',
  'schemas/docs.ts',
  'drivers/disk/memory.ts',
  'drivers/health/memory.ts',
  'drivers/network/memory-announced-addresses.ts',
  'drivers/pressure/memory.ts',
];

/** Programs that a spec or an npm script starts as a process, and the setup of Jest. */
const SPEC_PROGRAMS = [
  'specs/support/register-kinds.ts',
  'specs/support/real-buffers.ts',
  'specs/support/pod-service.ts',
  'specs/support/nats-programs/actors.ts',
  'specs/support/call-contract/replica.ts',
  'specs/support/recovery/replica.ts',
  'specs/sim/support/golden-main.ts',
  'specs/sim/support/self-test-main.ts',
  'specs/support/audit/main.ts',
  'specs/support/released-states/make-main.ts',
  'specs/support/agent-process.ts',
  'specs/support/operation-costs.ts',
  'specs/support/write-work.ts',
  'specs/support/docker/prepare-main.ts',
  'specs/support/members/lab-main.ts',
  'specs/support/outcomes/counter-main.ts',
  'specs/support/outcomes/lab-main.ts',
  'specs/support/storage-process.ts',
  'specs/support/freezing-process.ts',
  'specs/support/late-scope-process.ts',
  'specs/support/stream-download.ts',
  'specs/support/no-descriptors-process.ts',
  ...twinsIn('specs/support/chaos/services', 'charge liveness price shutdown'),
];

const RESTRICTED_IMPORTS: readonly checks.Restriction[] = [
  {
    pattern: /^xstate$/,
    allowed: [
      /machine\.ts$/,
      'actors/resources/kinds/passive.ts',
      'actors/machines/',
      'actors/pod/deadlines.ts',
      'examples/',
    ],
    allowsTypes: true,
    why: 'only machines and the code that steps them use xstate',
  },
  {
    pattern: /^@nats-io\//,
    allowed: ['messaging/nats/', 'bench/nats-proxy.ts'],
    why: 'use the Bus and Store ports',
  },
  { pattern: /^@grpc\//, allowed: GRPC, why: 'only the CRI and CSI drivers use gRPC' },
  {
    pattern: /^node:(fs|net|child_process|http|https|dgram|os|crypto|tls)/,
    allowed: ADAPTERS,
    why: 'only adapters do I/O',
  },
];

const RESTRICTED_REFERENCES: readonly checks.Restriction[] = [
  {
    pattern:
      /^(Date\.now|new Date\(\)|process\.hrtime|performance\.now)$|\bset(Timeout|Interval|Immediate)\b/,
    allowed: ADAPTERS,
    why: 'use the Clock port',
  },
  { pattern: /^queueMicrotask\b/, allowed: ADAPTERS, why: 'fake timers replace it, so use a promise' },
  { pattern: /^Math\.random$|\brandom(UUID|Bytes)\b/, allowed: ADAPTERS, why: 'use the Random port' },
  { pattern: /^console\.|^process\.std(out|err)$/, allowed: PRINTERS, why: 'only the command line prints' },
];

const DISABLED_SPECS: checks.Restriction = {
  pattern: /^(it|test|describe)\.(only|skip|todo)$|^(xit|xtest|xdescribe|fit|fdescribe)\(\)$/,
  // Skipped only on a machine that has no way to get kube-apiserver.
  allowed: ['specs/system/differential.spec.ts'],
  why: 'every spec must run',
};

function filesBelow(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    if (['node_modules', 'dist', '.git', 'coverage', 'out'].includes(entry.name)) return [];
    const path = folder === '' ? entry.name : `${folder}/${entry.name}`;
    return entry.isDirectory() ? filesBelow(path) : [path];
  });
}

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');
const files = filesBelow('');
const sources = parseSources(
  files.filter((path) => /(?<!\.d)\.tsx?$/.test(path)).map((path) => ({ path, text: read(path) })),
  join(ROOT, 'node_modules/.cache/tidy.json'),
);
const specs = sources.filter(({ path }) => path.startsWith('specs/'));
const product = sources.filter(({ path }) => !path.startsWith('specs/'));
const sourcesIn = (folder: string) => product.filter(({ path }) => path.startsWith(`${folder}/`));

test('a folder imports only from itself and earlier layers', () => {
  expect(checks.layerViolations(sources, LAYERS)).toEqual([]);
});

test.each(['actors', 'drivers', 'daemon', 'cli'])(
  'the files of %s/ have no import cycle, not even through types',
  (folder) => {
    expect(sourcesIn(folder)).not.toHaveLength(0);
    expect(checks.importCycles([...sourcesIn(folder), ...sourcesIn('migrations')])).toEqual([]);
  },
);

test('the drivers know the actors only by the ports, apart from drivers/computer, which starts the agent', () => {
  const drivers = sourcesIn('drivers').filter(({ path }) => !path.startsWith('drivers/computer/'));
  const targets = new Set(drivers.flatMap(({ imports }) => imports.map(({ target }) => target)));
  expect(targets).toContain('actors/node/ports/runtime.ts');
  expect([...targets].filter((target) => /^actors\/(?!node\/ports\/)/.test(target))).toEqual([]);
});

test.each(KERNEL)('%s has a map and one interface, and its subfolders form no cycle', (folder) => {
  expect(read(`${folder}/README.md`).split('\n').length).toBeLessThanOrEqual(60);
  expect(checks.deepImports(product, folder)).toEqual([]);
  expect(checks.folderCycles(product, folder)).toEqual([]);
});

test('the runtime knows neither xstate nor Kubernetes', () => {
  const runtime = sourcesIn('actors/runtime');
  const targets = new Set(runtime.flatMap(({ imports }) => imports.map(({ target }) => target)));
  const foreign = [...targets].filter(
    (target) => !/^(actors\/runtime|messaging|migrations\/records)\//.test(target),
  );
  expect(foreign.filter((target) => !GENERAL_SCHEMAS.test(target))).toEqual([]);
  const words =
    /xstate|\.machine\b|KubeObject|resourceVersion|finalizers|ownerReferences|isHosted|hostedKind|isPlain\b/;
  expect(checks.forbiddenCode(runtime, words)).toEqual([]);
});

test("the runtime's specs import only the runtime, its dependencies and the memory network", () => {
  expect(specs.filter(({ path }) => path.startsWith('specs/unit/runtime/'))).not.toHaveLength(0);
  const allowed = ['actors/runtime', 'messaging/memory'];
  expect(checks.extraDependencies(sources, 'specs/unit/runtime', allowed)).toEqual([]);
});

test.each(KERNEL)('%s names no built-in kind', (folder) => {
  const kinds = KINDS.filter(({ kind }) => folder === 'actors/runtime' || !RESOURCE_KINDS.includes(kind));
  const names = kinds.flatMap(({ kind, plural, singular }) => [
    `['\`](${kind}|${plural})['.]`,
    `schemas/${singular}[/.]`,
  ]);
  expect(checks.forbiddenCode(sourcesIn(folder), new RegExp(names.join('|')))).toEqual([]);
});

test("troupe/actors loads none of a cluster's code that it does not use", () => {
  const entryPoint = 'library/actors/index.ts';
  expect(checks.boundaryViolations(product, entryPoint, OF_CLUSTER, USED_BY_ACTORS)).toEqual([]);
  const loaded = checks.loadedBy(product, entryPoint);
  const schemas = sourcesIn('schemas').filter(({ path }) => loaded.has(path));
  const names = CLUSTER_KIND_NAMES.map(({ kind }) => kind).join('|');
  expect(checks.forbiddenCode(schemas, new RegExp(`^  kind: '(${names})',$`))).toEqual([]);
});

test.each(WITH_CLUSTER_KINDS)("%s registers the schemas of a cluster's kinds", (path) => {
  expect(checks.loadedBy(product, path).has('schemas/built-in-kinds.ts')).toBe(true);
});

test('every source file is reachable from an entry point', () => {
  expect(checks.deadFiles(product, [...ENTRY_POINTS, ...USED_BY_SPECS])).toEqual([]);
  const imported = specs.flatMap(({ imports }) => imports.map(({ target }) => target));
  expect(USED_BY_SPECS.filter((path) => !imported.includes(path))).toEqual([]);
});

test('every support file is reachable from a spec', () => {
  const specFiles = files.filter((path) => path.endsWith('.spec.ts'));
  expect(checks.deadFiles(specs, [...specFiles, ...SPEC_PROGRAMS])).toEqual([]);
});

test('xstate, NATS, gRPC and I/O modules are imported only where allowed', () => {
  expect(checks.restrictedImports(product, RESTRICTED_IMPORTS)).toEqual([]);
});

test('only adapters use real time and randomness, and only the command line prints', () => {
  expect(checks.restrictedReferences(product, RESTRICTED_REFERENCES)).toEqual([]);
});

test('a retry loop uses retry(), or states why it does not', () => {
  expect(checks.handWrittenRetries(product.filter(({ path }) => path !== 'messaging/retry.ts'))).toEqual([]);
});

test("code branches on an error's code or details, and not on its message", () => {
  expect(checks.messageTests(product, MESSAGE_READERS)).toEqual([]);
});

test('no spec is skipped or focused', () => {
  expect(checks.restrictedReferences(specs, [DISABLED_SPECS])).toEqual([]);
});

test(`lines have at most ${MAX_LINE_WIDTH} characters, and spec files ${MAX_SPEC_LINES} lines`, () => {
  expect(checks.longFiles(product, Infinity, MAX_LINE_WIDTH)).toEqual([]);
  expect(checks.longFiles(specs, MAX_SPEC_LINES, MAX_SPEC_WIDTH)).toEqual([]);
});

test(`functions have at most ${MAX_FUNCTION_LINES} lines`, () => {
  expect(checks.longFunctions(product, MAX_FUNCTION_LINES)).toEqual([]);
});

test(`the source uses any and UntypedObject at most ${MAX_UNTYPED} times, each with a reason`, () => {
  expect(checks.untypedUses(product, MAX_UNTYPED)).toEqual([]);
});

test('every source file has an opening comment and a specific name', () => {
  expect([...checks.missingHeaders(product), ...checks.vagueNames(product)]).toEqual([]);
});

test('every source path in the documentation exists', () => {
  // The changelog describes earlier releases.
  const pages = files.filter((path) => path.endsWith('.md') && path !== 'CHANGELOG.md');
  expect(pages).toContain('ARCHITECTURE.md');
  const texts = pages.map((path) => ({ path, text: read(path) }));
  expect(checks.missingDocPaths(texts, files)).toEqual([]);
});
