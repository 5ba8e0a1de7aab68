// How `sim nats` compares results, plans faults and reports them.
import fc from 'fast-check';
import { Expectation, effective } from '../../../lab/nats/expectation.ts';
import { type Point, planFaults, sampleFaults } from '../../../lab/nats/faults.ts';
import type { Entry } from '../../../lab/nats/journal.ts';
import { settingsOf } from '../../../lab/nats/options.ts';
import { placeOf } from '../../../lab/nats/places.ts';
import { payloadOf } from '../../../lab/nats/protocol.ts';
import { targetOf } from '../../../lab/nats/real/trace.ts';
import { type Gap, Scope } from '../../../lab/nats/scope.ts';
import { htmlPage } from '../../../lab/reports/html.tsx';
import { junitXml } from '../../../lab/reports/junit-xml.ts';
import { type NatsEvidence, natsReport, scopeLines } from '../../../lab/reports/nats-report.ts';
import { judge } from '../../../lab/reports/verdict.ts';

const entry = (subject: string, value: unknown, key?: string): Entry => ({
  place: placeOf(subject),
  data: payloadOf(value),
  key,
});
const results = (entries: Entry[]) => ({ entries: effective(entries), writes: new Map() });
const compare = (runs: Entry[][], found: Entry[], options = {}) =>
  new Expectation(runs.map(results), new Scope(settingsOf({ command: ['x'], ...options }))).differences(
    results(found),
  );
const types = (...args: Parameters<typeof compare>) => compare(...args).map(({ type }) => type);

test.each([7, 42, 999, 1_000, 4_000_000])(
  'a heartbeat that names the PID %i is ignored in other processes',
  (pid) => {
    const scope = new Scope(settingsOf({ command: ['x'] }));
    for (const subject of [`alive.${pid}`, 'shard.1']) scope.addBackground(placeOf(subject), () => [pid]);
    const ignored = ['alive.8', 'alive.12345', 'shard.1', 'shard.2'].filter((one) =>
      scope.isIgnored(placeOf(one)),
    );
    expect(ignored).toEqual(['alive.8', 'alive.12345', 'shard.1']);
  },
);

test('any order passes, one message less is lost work, and one more is repeated work', () => {
  const entries = fc.array(
    fc
      .tuple(fc.constantFrom('a', 'a.b'), fc.jsonValue({ maxDepth: 2 }))
      .map(([name, value]) => entry(name, { value, name })),
    { minLength: 1, maxLength: 4 },
  );
  const property = fc.property(entries, (all) => {
    expect(types([all], all.toReversed())).toEqual([]);
    expect(types([all], all.slice(1), { allowDuplicates: true })).toEqual(['lost-work']);
    expect(types([all], [...all, all[0]!])).toEqual(['repeated-work']);
    expect(types([all], [...all, all[0]!], { allowDuplicates: true })).toEqual([]);
  });
  fc.assert(property, { seed: 1, numRuns: 50 });
});

test.each<[string, (records: object[]) => unknown]>([
  ['arrays', (all) => all],
  ['arrays or single objects', (all) => (all.length === 1 ? all[0] : all)],
  ['envelopes', (events) => ({ source: 'shop', count: events.length, events })],
  ['JSON lines', (all) => all.map((one) => `${JSON.stringify(one)}\n`).join('')],
  [
    'CSV',
    (all) => ['id,text', ...all.map((one) => JSON.stringify(Object.values(one)).slice(1, -1))].join('\r\n'),
  ],
])('the records of %s are compared, and not the borders of their batches', (_, format) => {
  const record = fc.record({
    id: fc.nat(3),
    text: fc.oneof(fc.string(), fc.array(fc.record({ n: fc.nat(1) }), { maxLength: 2 })),
  });
  const borders = fc.infiniteStream(fc.boolean());
  const property = fc.property(fc.array(record, { minLength: 2, maxLength: 6 }), borders, (all, isBorder) => {
    const batched = (records: object[]) => {
      const batches: object[][] = [];
      for (const one of records) batches.push([...((isBorder.next().value && batches.pop()) || []), one]);
      return batches.map((batch) => entry('a', format(batch)));
    };
    const runs = [all.map((one) => entry('a', format([one]))), batched(all)];
    expect(types(runs, batched(all.toReversed()))).toEqual([]);
    expect(types(runs, batched(all.slice(1)), { allowDuplicates: true })).toEqual(['lost-work']);
    expect(types(runs, batched([...all, all[0]!]))).toEqual(['repeated-work']);
    expect(types(runs, batched([...all, all[0]!]), { allowDuplicates: true })).toEqual([]);
    expect(types(runs, batched(all.with(0, { ...all[0]!, id: 9 })))).toEqual(['different-result']);
  });
  fc.assert(property, { seed: 1, numRuns: 30 });
});

test.each([
  ['a vector', '[1,0]', '[0,1]'],
  ['vectors that swap items', '[1,2] [3,4]', '[1,4] [3,2]'],
  ['a ranking', '{"top":[{"id":1},{"id":2}]}', '{"top":[{"id":2},{"id":1}]}'],
  ['a ranking that comes again', '["a","b"]', '["a","b"] ["b","a"]'],
  ['a text', 'ada\npays\nbob', 'bob\npays\nada'],
  ['a cart that gets an item twice', '["a"] ["a","b"]', '["a"] ["a","b"] ["a","b","b"]'],
])('%s is one value, and no batch', (_, expected, found) => {
  const run = (payloads: string) => payloads.split(' ').map((one) => entry('a', one));
  expect(types([run(expected)], run(found), { allowDuplicates: true })).toHaveLength(1);
  expect(types([run(expected)], run(`${expected} ${expected}`), { allowDuplicates: true })).toEqual([]);
});

test('hides the password of a URL', () => {
  const [first] = compare([[]], [entry('a', 'postgres://ada:hunter2@db/shop')]);
  expect(first!.message).toContain('postgres://ada:<redacted>@db/shop');
});

test.each(['a:tries', 'a:[*].tries', 'a:[1].tries'])('%s ignores a field of a batch', (pattern) => {
  const run = (tries: number) => [entry('a', [{ id: 1 }, { id: 2, tries }])];
  expect(types([run(1)], run(2), { ignore: [pattern] })).toEqual([]);
});

test.each([
  ['openat(AT_FDCWD</app>, "\\303\\244.db", O_RDWR|O_CREAT, 0644) = 3</app/x>', '/app/ä.db'],
  ['openat(AT_FDCWD</app>, "main.js", O_RDONLY) = 3</app/main.js>', undefined],
  ['rename("a.tmp", "a") = 0', '/cwd/a'],
  ['mkdir("/tmp", 0777) = -1 EEXIST (File exists)', undefined],
  ['connect(3, {sin6_port=htons(5432), inet_pton(AF_INET6, "::1", &sin6_addr)}, 28) = 0', '[::1]:5432'],
  ['sendto(3, ""..., 4, 0, {sin_port=htons(8125), sin_addr=inet_addr("10.0.0.1")}, 16) = 4', '10.0.0.1:8125'],
])('the traced call %s reaches %s', (line, name) => {
  expect(targetOf(`17  ${line}`, '/cwd')?.name).toBe(name);
});

test('an allowed duplicate must equal an expected message', () => {
  const expected = [entry('a', { cents: 1 })];
  const found = [...expected, entry('a', { cents: 2 })];
  expect(types([expected], found, { allowDuplicates: true })).toEqual(['repeated-work']);
});

test('messages with one ID count once, and a key has its last value', () => {
  const expected = [entry('a', 1, 'id'), entry('$KV.b.k', 2)];
  expect(types([expected], [entry('$KV.b.k', 1), ...expected, ...expected])).toEqual([]);
});

test('keys with generated names are counted', () => {
  const keys = (...names: string[]) => names.map((name) => entry(`$KV.b.job.${name}`, 1));
  expect(types([keys('x'), keys('y')], keys('z'))).toEqual([]);
  expect(types([keys('x'), keys('y')], keys('z', 'w'))).toEqual(['repeated-work']);
});

test('a time is compared only if the input has it', () => {
  const [early, late] = ['2020-01-01T00:00:00Z', '2020-01-02T00:00:00Z'].map((at) => ({ at }));
  expect(types([[entry('a', early)]], [entry('a', late)])).toEqual([]);
  expect(
    types([[entry('a', early)]], [entry('a', late)], { messages: [{ publish: 'in', data: early }] }),
  ).toEqual(['different-result']);
});

test('ignores a field with all below it, and hides credentials', () => {
  const run = (n: number) => [
    entry('a', { meta: { tries: [n] }, password: `p${n}`, url: `long-secret${n}` }),
  ];
  expect(compare([run(1)], run(2), { ignore: ['a:meta'], env: { API_KEY: 'long-secret' } })[0]!.message).toBe(
    'password has <redacted>, but <redacted>; url has "<redacted>2", but "<redacted>1" without faults',
  );
});

const points = (...verbs: Point['verb'][]) =>
  [1, 2].flatMap((step) => verbs.map((verb) => ({ id: `${verb}:a:${step}`, verb, step, noun: '' })));

test('a core message is not duplicated, and only SIGTERM interrupts its work', () => {
  const faults = planFaults(
    points('message', 'receive', 'publish'),
    Array(3).fill({ isAtMostOnce: true }),
    new Set(),
  );
  expect(new Set(faults.map(({ type, point }) => `${type} ${point.verb}`))).toEqual(
    new Set(
      ['burst', 'disconnect', 'kill', 'server-restart', 'rolling-deploy']
        .map((type) => `${type} message`)
        .concat('deploy receive'),
    ),
  );
});

test.each([true, false])('a core publish fails only if a stream stores it: %s', (hasStream) => {
  const faults = planFaults(
    points('publish').map((one) => ({ ...one, hasStream })),
    [{}, {}, {}],
    new Set(),
  );
  expect(faults.some(({ type }) => type === 'publish-failed')).toBe(hasStream);
});

test.each([1, 2, 3, 4, 5])('the sample of seed %d delays a write that later messages follow', (seed) => {
  const faults = planFaults(points('put'), Array(3).fill({ isShared: true }), new Set());
  expect(
    sampleFaults(faults, new Set(faults.map(({ type }) => type)).size, seed).map(({ id }) => id),
  ).toContain('second-instance:put:a:1');
});

test('a sample has each type before it has one twice, and depends on the seed', () => {
  const faults = planFaults(points('put'), [{}, {}, {}], new Set());
  expect(new Set(sampleFaults(faults, 5, 1).map(({ type }) => type)).size).toBe(5);
  expect(sampleFaults(faults, 5, 1)).toEqual(sampleFaults(faults, 5, 1));
  expect(sampleFaults(faults, 5, 1)).not.toEqual(sampleFaults(faults, 5, 2));
});

const passedRun = {
  fault: { id: 'kill:message:1', type: 'kill', description: '' },
  outcome: 'passed',
  exits: 0,
  differences: [],
  events: [],
} as const;
const passed: NatsEvidence = {
  seed: 1,
  runs: [passedRun, passedRun],
  notSampled: [],
  notCompared: [],
  warnings: [],
};

async function pagesOf(evidence: Partial<NatsEvidence>, gaps: Gap[] = [], replay = '') {
  const report = judge(
    natsReport({ ...passed, ...evidence }, gaps, () => replay),
    {},
  );
  return [await htmlPage(report), junitXml(report)];
}

test("the program's text stays text in HTML and JUnit", async () => {
  const text = '"><script>';
  const run = {
    fault: { id: text, type: 'kill', description: text },
    outcome: 'failed',
    exits: 0,
    differences: [{ type: 'lost-work', object: text, message: text }],
    events: [{ actor: 'program', text }],
  } as const;
  const evidence = {
    runs: [run],
    notSampled: [text],
    notCompared: [text],
    warnings: [text],
    unexpectedExit: { ending: text, output: text },
  };
  for (const page of await pagesOf(evidence, [{ message: text, name: text }], text)) {
    expect(page).not.toContain('<script');
    expect(page).not.toContain('A pass');
  }
});

test('a pass states its limits once, and names the few faults that its sample left out', async () => {
  expect(scopeLines({ ...passed, notSampled: ['burst:message:1'] })).toEqual([
    'Sampled: all but burst:message:1',
  ]);
  for (const page of await pagesOf({})) expect(page.match(/A pass does not cover/g)).toHaveLength(1);
});

test('a gap counts as no fault, and is an error of the run that it names', async () => {
  const idle = {
    ...passedRun,
    fault: { ...passedRun.fault, id: 'kill:message:2' },
    outcome: 'timed-out',
  } as const;
  const gaps = [{ message: 'a socket' }, { message: 'a loop', faultId: idle.fault.id }];
  const [html, junit] = await pagesOf({ runs: [passedRun, idle], notCompared: ['a field'] }, gaps);
  expect(html).toMatch(/UNTESTED.*1 of 2 faults passed, 0 failed.*a socket.*a loop.*a field/s);
  expect(junit).toMatch(/tests="3" failures="0" errors="2".*name="kill:message:2">\s*<error [^>]*"a loop"/s);
});

test('a place with a varying number of results is known as not compared', () => {
  const runs = [
    [entry('a', 1), entry('b', 1)],
    [entry('a', 1), entry('a', 1), entry('b', 2)],
  ];
  const { uncounted } = new Expectation(runs.map(results), new Scope(settingsOf({ command: ['x'] })));
  expect([...uncounted.keys()]).toEqual(['subject a']);
});
