// Runs specs in the worker's own global scope. Jest's usual environment creates a V8 context for each spec file, which
// cannot share modules or optimized code with the next one, and in which every use of a global is slow. This one
// restores what Jest and specs change in the global scope, so that the next file does not see it.
const { ModuleMocker } = require('jest-mock');

/** Jest keeps the hooks, timeout and retries of a spec file under global symbols with names such as `EVENT_HANDLERS`. */
const isJestState = (symbol) => /^[A-Z_]+$/.test(symbol.description ?? '');

module.exports = class WorkerEnvironment {
  global = globalThis;
  moduleMocker = new ModuleMocker(globalThis);
  #before = { console, exit: process.exit, env: { ...process.env } };

  /** Jest only checks that there is one: jest-runtime.cjs does not use it. */
  getVmContext() {
    return globalThis;
  }

  exportConditions() {
    return ['node', 'node-addons'];
  }

  async setup() {}

  async teardown() {
    const { console, exit, env } = this.#before;
    globalThis.console = console;
    process.exit = exit;
    for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
    Object.assign(process.env, env);
    for (const symbol of Object.getOwnPropertySymbols(globalThis).filter(isJestState))
      delete globalThis[symbol];
  }
};
