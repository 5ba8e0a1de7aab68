// Input that is rejected before it is sent to NATS.
import { checkSubject } from '../../../messaging/checks.ts';

test('rejects a subject that is long enough for the server to close the connection', () => {
  expect(() => checkSubject(`a.${'b'.repeat(2_046)}`)).not.toThrow();
  expect(() => checkSubject(`a.${'b'.repeat(2_047)}`)).toThrow(
    'a subject of 2049 characters exceeds the limit',
  );
});
