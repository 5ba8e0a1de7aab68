// Transpiles with SWC. Its usual cache key includes all of Jest's configuration, so runs that select other files would
// each transpile the product again. The output depends only on the source and on SWC's own options, which stay in the key.
const swc = require('@swc/jest');

exports.createTransformer = (swcOptions) => {
  const transformer = swc.createTransformer(swcOptions);
  return {
    ...transformer,
    getCacheKey: (source, path, options) =>
      transformer.getCacheKey(source, path, { ...options, configString: '' }),
  };
};
