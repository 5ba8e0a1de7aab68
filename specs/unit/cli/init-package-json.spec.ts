// What `troupe init` keeps of a user's package.json.
import { ownPackage } from '../../../cli/init/own-package.ts';
import { completed, formatPackageJson, parsePackageJson } from '../../../cli/init/package-json.ts';

const rewritten = (text: string, encoding?: BufferEncoding) =>
  formatPackageJson(completed(parsePackageJson(Buffer.from(text, encoding)), ownPackage(), 'own.tgz'), text);

test('the order, indentation and line endings stay', () => {
  const start = '{\r\n\t"scripts": {\r\n\t\t"lint": "é",\r\n\t\t"test": "mine"';
  expect(rewritten(`\ufeff${start}}}`)).toContain(`${start},\r\n\t\t"build"`);
});

test.each(['devDependencies', 'optionalDependencies', 'peerDependencies'])(
  'an entry of %s is not repeated',
  (section) => {
    expect(JSON.parse(rewritten(`{"${section}":{"xstate":"5"}}`)).dependencies).toEqual({
      troupe: 'file:own.tgz',
      zod: expect.stringMatching(/^\^4\./),
    });
  },
);

test.each([
  ['{"description":"café"}', 'latin1', 'save it as UTF-8'],
  ['{}', 'utf16le', 'save it as UTF-8'],
  ['{"name":"a",}', 'utf8', 'position 12'],
  ['[]', 'utf8', 'it must be an object'],
  ['{"scripts":[]}', 'utf8', '"scripts" must be an object'],
] as const)('%s in %s is refused with the cause', (text, encoding, cause) => {
  expect(() => rewritten(text, encoding)).toThrow(cause);
});
