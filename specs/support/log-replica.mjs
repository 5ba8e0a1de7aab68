// A replica of journals. Arguments: the path of a built `troupe/actors`, and the NATS URL. It prints a line when it is ready.
const [library, nats] = process.argv.slice(2);
const { defineHandlers, defineLog, serve } = await import(library);

function edit({ log }, edits) {
  for (const one of edits) typeof one === 'string' ? log.append(one) : log.trim(one);
}

const app = await serve({
  nats,
  kinds: [defineHandlers({ kind: 'Journal', state: {}, log: defineLog(), handlers: { edit } })],
});
process.stdin.resume().once('end', () => app.close().then(() => process.exit()));
console.log('ready');
