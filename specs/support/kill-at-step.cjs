// For `node --require`: kills the process before its step number KILL_AT, or the first that matches that text. A step
// renames or deletes a file, or starts a program.
const { writeSync } = require('node:fs');

let count = 0;
for (const [name, methods] of Object.entries({ 'fs/promises': ['rename', 'rm'], child_process: ['spawn'] })) {
  const owner = require(`node:${name}`);
  for (const method of methods) {
    const original = owner[method];
    owner[method] = (...args) => {
      const step = `${method} ${args
        .flat()
        .filter((arg) => typeof arg === 'string')
        .join(' ')}`;
      // A draft is deleted before it is written, whether or not it exists.
      if (!step.endsWith('.new')) count += 1;
      const { KILL_AT } = process.env;
      if (/^\d+$/.test(KILL_AT) ? count === Number(KILL_AT) : new RegExp(KILL_AT).test(step)) {
        writeSync(2, `killed before ${step}\n`);
        process.kill(process.pid, 'SIGKILL');
      }
      return original(...args);
    };
  }
}
require('node:module').syncBuiltinESMExports();
