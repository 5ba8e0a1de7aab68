// An HTTP load generator. It requests the URLs round-robin at a fixed rate, each time on a new connection. When stdin
// closes, it prints the number of requests and the failures.
import { request } from 'node:http';

const [perSecond, ...urls] = process.argv.slice(2);
const WITHIN_MS = 10_000;
const failed = [];
const underWay = new Set();
const began = performance.now();
let asked = 0;
let slowestMs = 0;

function ask(url) {
  return new Promise((resolve) => {
    const since = performance.now();
    const end = (why) => {
      slowestMs = Math.max(slowestMs, performance.now() - since);
      if (why) failed.push(`${url} after ${Math.round(since - began)} ms: ${why}`);
      resolve();
    };
    const asking = request(url, { agent: false, timeout: WITHIN_MS }, (answer) => {
      answer.resume();
      answer.on('end', () => end(answer.statusCode === 200 ? undefined : answer.statusCode));
      answer.on('error', (error) => end(error.code));
    });
    asking.on('timeout', () => asking.destroy(new Error('nobody answers')));
    asking.on('error', (error) => end(error.code ?? error.message));
    asking.end();
  });
}

const timer = setInterval(() => {
  // Catches up with the target rate, even after this process has stalled.
  while (asked < ((performance.now() - began) / 1_000) * Number(perSecond)) {
    const one = ask(urls[asked % urls.length]).then(() => underWay.delete(one));
    underWay.add(one);
    asked += 1;
  }
}, 5);

process.stdin.resume().on('end', async () => {
  clearInterval(timer);
  await Promise.all(underWay);
  process.stdout.write(JSON.stringify({ asked, failed, slowestMs: Math.round(slowestMs) }));
});
