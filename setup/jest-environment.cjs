// Runs specs in the worker's own global scope. Jest's usual environment creates a V8 context for each spec file, which
// cannot share modules or optimized code with the next one, and in which every use of a global is slow. This one
// restores what Jest and specs change in the global scope, so that the next file does not see it.
const { AsyncLocalStorage } = require('node:async_hooks');
const { resolve } = require('node:path');
const { ModuleMocker } = require('jest-mock');
const { specCpuMs } = require('./cpu-time.cjs');
const { hasLongSpecs, keepSpecs, LONG_SUFFIX } = require('./long-specs.cjs');
const { startSteadyTime } = require('./steady-clock.cjs');

/** Specs in these folders wait for the CPU and little else, so they get a steady clock and a long timeout. */
const CPU_BOUND = /[\\/]specs[\\/](unit|sim)[\\/]/;
const HANG_MS = 300_000;

/** Jest keeps the hooks, timeout and retries of a spec file under global symbols with names such as `EVENT_HANDLERS`. */
const isJestState = (symbol) => /^[A-Z_]+$/.test(symbol.description ?? '');

/**
 * The storages that the spec file has used. Before Node.js 24, one runs a hook for every promise until it is disabled,
 * which would slow all later files. Its next use enables it again.
 */
const storages = new Set();
for (const name of ['run', 'enterWith']) {
  const method = AsyncLocalStorage.prototype[name];
  AsyncLocalStorage.prototype[name] = function (...args) {
    storages.add(this);
    return method.apply(this, args);
  };
}

function multiplyTimeouts(block, defaultMs, factor) {
  for (const entry of [...block.hooks, ...block.children]) {
    if (entry.type === 'describeBlock') multiplyTimeouts(entry, defaultMs, factor);
    else entry.timeout = (entry.timeout || defaultMs) * factor;
  }
}

module.exports = class WorkerEnvironment {
  global = globalThis;
  moduleMocker = new ModuleMocker(globalThis);
  /** The `{ title, cpuMs }` of each spec that has run, with its `beforeEach` and `afterEach`. */
  specCosts = [];
  #cpuAtStartMs;
  #before = { console, exit: process.exit, env: { ...process.env } };
  #path;
  #stopSteadyTime;

  constructor(_config, { testPath }) {
    this.#path = testPath;
  }

  handleTestEvent({ name, test }, state) {
    if (name === 'test_started') this.#cpuAtStartMs = specCpuMs();
    if (name === 'test_done')
      this.specCosts.push({ title: test.name, cpuMs: Math.round(specCpuMs() - this.#cpuAtStartMs) });
    const length = this.#before.env.TROUPE_SPEC_LENGTH;
    if (name === 'setup' && CPU_BOUND.test(this.#path)) state.testTimeout = HANG_MS;
    // A tag that is not in the file's own text has no effect, or its spec would be in neither suite.
    if (name === 'run_start' && (length === 'long' || (length && hasLongSpecs(this.#path))))
      keepSpecs(state.rootDescribeBlock, length, this.#path.endsWith(LONG_SUFFIX));
    const factor = Number(this.#before.env.TROUPE_SPEC_TIMEOUT_FACTOR);
    if (name === 'run_start' && factor > 1)
      multiplyTimeouts(state.rootDescribeBlock, state.testTimeout, factor);
  }

  /** Jest only checks that there is one: jest-runtime.cjs does not use it. */
  getVmContext() {
    return globalThis;
  }

  exportConditions() {
    return ['node', 'node-addons'];
  }

  /**
   * With NODE_EXTRA_CA_CERTS, Node.js parses all root certificates at each start. Of the programs that specs start,
   * only npm connects to another computer, so only `npmEnvironment()` passes the variable on.
   */
  async setup() {
    const { env } = process;
    if (env.NODE_EXTRA_CA_CERTS) env.TROUPE_SPEC_CA_CERTS = env.NODE_EXTRA_CA_CERTS;
    delete env.NODE_EXTRA_CA_CERTS;
    // Specs start servers in other directories.
    if (env.NATS_SERVER) env.NATS_SERVER = resolve(env.NATS_SERVER);
    // No spec downloads nats-server from its makers. fetch refuses this port without connecting.
    env.TROUPE_NATS_RELEASES = 'http://127.0.0.1:1';
    if (CPU_BOUND.test(this.#path)) this.#stopSteadyTime = startSteadyTime();
  }

  async teardown() {
    this.#stopSteadyTime?.();
    for (const storage of storages) storage.disable();
    storages.clear();
    const { console, exit, env } = this.#before;
    globalThis.console = console;
    process.exit = exit;
    for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
    Object.assign(process.env, env);
    for (const symbol of Object.getOwnPropertySymbols(globalThis).filter(isJestState))
      delete globalThis[symbol];
  }
};
