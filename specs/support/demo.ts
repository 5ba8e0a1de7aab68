// What the demo must print, on real containers and in the simulation.

const TWO_SCREENS = 100;

export function expectDemoSteps(output: string, runtime: 'real' | 'simulated'): void {
  const [opening, pod, application, actors, podKill, hostKill, nodeLoss] = output.split(/^\d\. /m);
  expect(output.split('\n').length).toBeLessThanOrEqual(TWO_SCREENS);
  expect(pod).toMatch(/you +→ pod nginx-pod +apply.* run: nginx.* reports Running, 10\.244\..*fact: ready/s);
  expect(pod).toMatch(/^nginx-pod +1\/1 +Running +0 /m);
  const reached = (step = '') => /^a client of http:\/\/web\/ reaches (.*)/m.exec(step)![1]!.split(', ');
  const writer = /"written by (web-\S+)"/.exec(application!)![1]!;
  expect([application, podKill, hostKill].map((step) => reached(step).length)).toEqual([2, 2, 3]);
  expect([application, podKill].map((step) => reached(step).includes(writer))).toEqual([true, false]);
  expect(
    actors!
      .trim()
      .split('\n')
      .slice(2)
      .map((row) => row.split(/ +/).toSpliced(2, 1)),
  ).toEqual([
    ['Pod', 'running', `pods.default.${writer}`],
    ['Service', 'active', 'services.default.web'],
    ['Endpoints', 'ready', 'endpoints.default.web'],
    ['PersistentVolume', 'bound', expect.stringMatching(/^persistentvolumes\._\.pvc-/)],
  ]);
  const survived = `the file is still there: http://web/data/note.txt answers "written by ${writer}"`;
  for (const step of [podKill, hostKill]) {
    expect(step).toMatch(
      /replicaset \S+ +→ pod \S+ +object\.create.*fact: ready.*endpoints web +→ subscribers/s,
    );
    expect(step).toContain(survived);
  }
  if (runtime === 'real') {
    expect(pod).toMatch(/^http:\/\/10\.244\.\S+ answers 200, "Welcome to nginx!" from nginx/m);
    expect(hostKill).toContain('got SIGKILL');
    return;
  }
  expect(opening).toMatch(/simulated: +NATS.*\n +left out: /);
  expect(nodeLoss).toMatch(/^Power off node (n\d).*the client now runs on node (?!\1)/s);
  expect(nodeLoss).toContain(survived);
}
