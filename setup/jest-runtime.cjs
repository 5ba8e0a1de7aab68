// Jest's module runtime, changed so that a worker loads the product once. Jest evaluates every module again for each
// spec file, and most spec files import more than 1,000 modules. Here only the files in specs/ are evaluated again,
// because they register hooks. Spec files therefore share the state of all other modules, and must undo what they
// change in it. Jest does that for `jest.spyOn`.
const { createRequire } = require('node:module');
const { join, sep } = require('node:path');
const { Script } = require('node:vm');
const { default: Runtime } = require('jest-runtime');
const { steady } = require('./steady-clock.cjs');

const { XSTATE } = process.env;

/** The source maps of all files that the worker has loaded, for stack traces. */
const sourceMaps = new Map();
/** Compiled code by file name, so that the files of specs/support are compiled once. */
const scripts = new Map();
/** The runtime of the shared modules. Jest creates a new resolver when it has seen a file change. */
const sharedRuntimes = new WeakMap();

function compiled(filename, source, parameters) {
  const cached = scripts.get(filename);
  if (cached?.source === source) return cached.script;
  // The wrapper has a line of its own, so that positions in stack traces still match the source maps.
  const wrapped = `(function (${parameters.join(', ')}) {\n${source.replace(/^#!/, '//')}\n})`;
  const script = new Script(wrapped, { filename, lineOffset: -1 });
  scripts.set(filename, { source, script });
  return script;
}

/** Evaluates modules in the worker's own global scope. */
class WorkerRuntime extends Runtime {
  constructor(...args) {
    super(...args);
    // `executor`, `transformCache` and `_resolution` are not public interfaces of Jest, so check them after an upgrade.
    const { executor, transformCache } = this;
    executor.compile = (source, filename) =>
      compiled(filename, source, executor.injectedModuleParameters).runInThisContext();
    transformCache.sourceMaps = sourceMaps;
  }

  requireModuleOrMock(from, name) {
    // `XSTATE=xstate-oldest` runs specs on the version of xstate that is installed under that name.
    const exports = super.requireModuleOrMock(from, XSTATE ? name.replace(/^xstate(?=\/|$)/, XSTATE) : name);
    if (!name.endsWith('/clock.ts') || !exports.systemClock) return exports;
    return { ...exports, systemClock: (options) => steady(exports.systemClock(options)) };
  }
}

/**
 * Jest uses an AsyncLocalStorage to find the spec that caused an uncaught error. That installs a hook which runs for
 * every promise, and a simulation creates millions. Without the storage, an uncaught error fails the whole file.
 */
class NoStorage {
  getStore() {}

  run(_store, callback) {
    return callback();
  }
}

module.exports = class SpecFileRuntime extends WorkerRuntime {
  #shared;
  #specsDirectory;

  constructor(config, environment, resolver, ...rest) {
    super(config, environment, resolver, ...rest);
    if (!sharedRuntimes.has(resolver))
      sharedRuntimes.set(resolver, new WorkerRuntime(config, environment, resolver, ...rest));
    this.#shared = sharedRuntimes.get(resolver);
    this.#specsDirectory = join(config.rootDir, 'specs', sep);
  }

  requireModule(from, name, ...rest) {
    const isShared =
      name !== undefined &&
      (this._resolution.isCoreModule(name) ||
        !this._resolution.resolveCjs(from, name).startsWith(this.#specsDirectory));
    return isShared ? this.#shared.requireModule(from, name) : super.requireModule(from, name, ...rest);
  }

  /** Jest's test framework is evaluated for each spec file. What it imports is already loaded in the worker. */
  requireInternalModule(from, name) {
    if (name === undefined) return super.requireInternalModule(from);
    return name === 'node:async_hooks' ? { AsyncLocalStorage: NoStorage } : createRequire(from)(name);
  }

  setMock(_from, name) {
    throw new Error(`cannot mock ${name}, because spec files share the product's modules; use jest.spyOn`);
  }
};
