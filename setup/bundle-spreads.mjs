// Rewrites `{...a, b}` in a bundle to `{...null, ...a, b}`, which has the same result.
//
// The V8 of Node.js 20 compiles a leading spread to a clone, and creates a new hidden class each time that it adds a
// field to a clone. That is slow, and so is each function that reads the object. A later spread only copies fields.

/** A rest pattern or a plain copy, such as `{...a}`, does not match. */
const LEADING_SPREAD = /\{\s*\.\.\.(?![\w$.\s]+\})(?=[\w$(])/g;

/** Throws if the pattern occurs in a string or a regular expression. */
export async function withoutLeadingSpreads(code) {
  const rewritten = code.replace(LEADING_SPREAD, '{...null,...');
  if (rewritten === code) return code;
  // esbuild is missing until the dependencies are installed.
  const { transform } = await import('esbuild');
  // The minifier removes `...null` from object literals, and from nothing else.
  const options = { minifySyntax: true, minifyWhitespace: true };
  const [before, after] = await Promise.all([code, rewritten].map((text) => transform(text, options)));
  if (before.code !== after.code) throw new Error(`bundled text matches ${LEADING_SPREAD}: reword it`);
  return rewritten;
}
