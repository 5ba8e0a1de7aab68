// Jest's module runtime, with a cache of compiled code. Jest compiles every module again for each spec file, and most
// spec files load more than 1,000 modules. Here a worker compiles a module once. Each spec file still evaluates it in
// its own context, so spec files share no state.
const { setFlagsFromString } = require('node:v8');
const { Script } = require('node:vm');
const { default: Runtime } = require('jest-runtime');

// V8 optimizes hot functions again in each spec file's context, and most files end before that pays off. Waiting about 15
// times longer saves CPU time, even in simulations. Later versions of V8 replace this flag.
if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=1000000');

/** One entry for each file that the worker has loaded. */
const scripts = new Map();

function compiled(filename, source, parameters) {
  const cached = scripts.get(filename);
  if (cached?.source === source) return cached.script;
  // The wrapper has a line of its own, so that positions in stack traces still match the source maps.
  const wrapped = `(function (${parameters.join(', ')}) {\n${source.replace(/^#!/, '//')}\n})`;
  const script = new Script(wrapped, { filename, lineOffset: -1 });
  scripts.set(filename, { source, script });
  return script;
}

module.exports = class CachingRuntime extends Runtime {
  constructor(config, environment, ...rest) {
    super(config, environment, ...rest);
    // `executor` is not a public interface of Jest, so check it after an upgrade.
    const { executor } = this;
    const compile = executor.compile.bind(executor);
    executor.compile = (source, filename) => {
      const context = environment.getVmContext();
      if (!context) return null;
      try {
        return compiled(filename, source, executor.injectedModuleParameters).runInContext(context);
      } catch {
        // Jest explains syntax errors better.
        return compile(source, filename);
      }
    };
  }
};
