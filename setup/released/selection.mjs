// What `npm run test:released` runs of the last release, and which differences it accepts.

/**
 * Wrong results that this version corrects, as `{ name, reason }` with the name that the failure prints. An entry that
 * no longer differs fails too.
 */
export const CORRECTED = [];

/** The spec files that run without a filter. Those of specs/system need only nats-server. */
export const SPECS = [
  /^specs\/(docs|unit)\//,
  /^specs\/sim\/(simulate|outside-work)\./,
  /^specs\/system\/(serve|http-handler|library)\./,
];

/** Tests whose imports are public, but which depend on something else that is not. */
export const NOT_PUBLIC = [
  // The test harness.
  /^specs\/unit\/setup\//,
  // They read a source file.
  /: it is typed from the kind, and small$/,
  /: the documented example of startAgent /,
];

/** Besides the documented programs without arguments. Each must print what it prints with the release. */
export const PROGRAMS = [
  'docs/guides/first-actor/main.ts add 500',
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
