// The advice in the error of a repository that cannot be read. The causes are those of restic 0.14.
import { withAdvice } from '../../../actors/node/drivers/storage/real-snapshots/restic.ts';

test.each([
  ['The specified bucket does not exist', '(a new repository needs "restic init")'],
  ['stat /backups/config: no such file or directory', '(a new repository needs "restic init")'],
  ['x509: certificate signed by unknown authority', '(add that authority to the Secret as "ca.crt")'],
  ['dial tcp 10.0.0.1:9000: connect: connection refused', ''],
  ['The Access Key Id you provided does not exist in our records.', ''],
])('the advice fits the cause: %s', (cause, advice) => {
  const error = `Fatal: unable to open config file: Stat: ${cause}\n`;
  expect(withAdvice(`${error}Is there a repository at the following location?\n/backups`)).toBe(
    error + advice,
  );
});
