// What `npm run test:released` runs of the last release, and which differences it accepts.

/**
 * Programs that differ on purpose, as `{ name, reason }` with the name that the failure prints. With `difference`, only
 * that one is accepted. An entry that no longer differs fails too.
 */
export const CORRECTED = [
  {
    name: 'specs/docs/guides/explore/1.spec.ts: only a paid booking is charged',
    reason: 'It fails with the release too: the guide shows a bug that explore must find.',
  },
  ...['concepts/1.ts', 'handlers/src/allowance.ts', 'handlers/7.ts', 'handlers/9.ts']
    .flatMap((path) => [`docs/guides/${path}`, `types of docs/guides/${path}`])
    .concat('types of exports.ts')
    .map((name) => ({
      name,
      reason: 'The option `internal` is gone: HTTP reaches only the methods in `inputs`.',
    })),
  ...['docs/reference/presence/src/lobby.ts', 'types of docs/reference/presence/src/lobby.ts'].map(
    (name) => ({
      name,
      reason: 'Its page calls a method that has no schema in `inputs`.',
    }),
  ),
  { name: 'types of docs/reference/actors/22.ts', reason: 'An upgrade needs a name.' },
];

/** Code blocks that print or have a test, but cannot run alone. */
export const ONLY_COMPILED = [
  // It uses names from elsewhere on its page.
  'docs/guides/history/2.ts',
  // It needs NATS_URL.
  'docs/guides/many-actors/1.ts',
  // It needs a running service.
  'docs/guides/history/1.ts',
  // They serve until they are stopped.
  'docs/guides/failures/src/orders.ts',
  'docs/guides/http/src/web.ts',
  'docs/guides/production/1.ts',
  // They need root, and the files of examples/chaos.
  'specs/docs/guides/lab/1.spec.ts',
  'specs/docs/guides/lab/3.spec.ts',
  // It needs a cluster in Docker, and vitest.
  'specs/docs/guides/embedding/7.spec.ts',
];

/** Besides the documented programs without arguments. Each must print what it prints with the release. */
export const PROGRAMS = [
  'docs/guides/first-actor/src/main.ts add 500',
  'examples/kinds/device-demo.ts',
  'examples/kinds/sandbox-demo.ts',
];

/** Seeded runs can differ between versions in all but their exit code and verdict. */
export const COMMANDS = [
  ['examples/simulation', 'sim run -f probed.yaml --scenario rollout.yaml --seeds 1', 0, /^PASS/m],
  [
    'examples/simulation',
    'sim run -f payment.yaml --module payment.ts --scenario host-crash.yaml --seeds 1',
    1,
    /^FAIL/m,
  ],
];
