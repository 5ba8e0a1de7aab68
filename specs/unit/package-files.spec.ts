import { packageFile } from '../../messaging/system/package-files.ts';

test('the error for a missing file names it, and the remedy for a bundled program', () => {
  expect(() => packageFile('setup/absent.json')).toThrow(
    /^setup\/absent\.json is missing .*--packages=external/,
  );
});
