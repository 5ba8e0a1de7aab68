// Parses a command's exit code from the Status that the container runtime sends.
import { exitCodeOf } from '../../../../drivers/runtime/cri/cri-streams.ts';

test.each([
  ['{"status":"Success"}', 0],
  ['{"reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"7"}]}}', 7],
])('parses the exit code of %s', (text, code) => {
  expect(exitCodeOf('Exec', text)).toBe(code);
});

test.each([
  ['not JSON', 'not JSON'],
  ['null', 'null'],
  ['{"message":"it failed"}', 'it failed'],
  ['{"reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"seven"}]}}', 'ExitCode'],
  ['{"reason":"NonZeroExitCode","details":{"causes":{}}}', 'NonZeroExitCode'],
])('throws for %s, which has no exit code', (text, message) => {
  expect(() => exitCodeOf('Exec', text)).toThrow(message);
});
