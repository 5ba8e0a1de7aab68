// Stands in for the public registries on an isolated machine. It serves the demo's images over TLS, except that the
// file `fault` says how nginx fails. Its argument is the compiled package.
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';

const { pullHandler } = await import(`${process.argv[2]}/lab/registry/memory-registry.js`);
const { buildDebianImages } = await import(`${process.argv[2]}/lab/registry/mirror.js`);
const serve = pullHandler(await buildDebianImages(`${process.cwd()}/work`, {}));

createServer({ key: readFileSync('key.pem'), cert: readFileSync('cert.pem') }, (request, response) => {
  const fault = request.url.includes('/nginx/') ? readFileSync('fault', 'utf8').trim() : 'none';
  if (request.url === '/v2/')
    response.writeHead(200, { 'docker-distribution-api-version': 'registry/2.0' }).end();
  else if (Number(fault)) response.writeHead(Number(fault)).end();
  else if (fault === 'stall' && request.url.includes('/blobs/')) response.flushHeaders();
  else serve(request, response);
}).listen(443, '127.0.0.1', () => writeFileSync('listening', ''));
