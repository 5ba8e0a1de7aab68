// How a command ended, as a container runtime tells it.
import { exitCodeOf } from '../../../../actors/node/drivers/runtime/cri-streams.ts';

test.each([
  ['{"status":"Success"}', 0],
  ['{"reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"7"}]}}', 7],
])('the exit code of %s', (text, code) => {
  expect(exitCodeOf('Exec', text)).toBe(code);
});

test.each([
  ['not JSON', 'not JSON'],
  ['null', 'null'],
  ['{"message":"it failed"}', 'it failed'],
  ['{"reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"seven"}]}}', 'ExitCode'],
  ['{"reason":"NonZeroExitCode","details":{"causes":{}}}', 'NonZeroExitCode'],
])('%s is no exit code', (text, message) => {
  expect(() => exitCodeOf('Exec', text)).toThrow(message);
});
