// Orders the specs when jest has no timing data, as in a fresh clone. jest starts with the largest files, which would
// leave the short but slow simulation and restart specs to one core at the end. This sequencer runs them first.
import { createRequire } from 'node:module';

const { default: Sequencer } = createRequire(import.meta.url)('@jest/test-sequencer');

export default class LongestFirst extends Sequencer {
  async sort(tests) {
    const sorted = await super.sort(tests);
    const isLong = ({ path }) => /[\\/]specs[\\/]sim[\\/]|[\\/]lab-volumes\.spec/.test(path);
    return [...sorted.filter(isLong), ...sorted.filter((test) => !isLong(test))];
  }
}
