import { inNode } from './in-node.ts';

const rewrite = (code: string) => inNode('bundle-spreads.mjs', 'withoutLeadingSpreads', code);

test('rewrites a leading spread, but not a copy, a rest pattern or a later spread', () => {
  const others = 'f({...a.b},{b,...a},[...a,b],"{...}");let{...rest}=a;';
  expect(rewrite(`f({...a,b:{\n...g(),c}});${others}`)).toBe(
    `f({...null,...a,b:{...null,...g(),c}});${others}`,
  );
});

test('refuses to change a string', () => {
  expect(() => rewrite('f("{...a,b}")')).toThrow('bundled text matches');
});
