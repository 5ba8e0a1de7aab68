// A client of this release, and hosts of 0.5.0, which subscribe to each of their verbs.
import { encode } from '../../../messaging/envelope.ts';
import { ScriptedApi } from './scripted-api.ts';

const ORDER = { plural: 'orders_spec_dev', namespace: 'default', name: 'o1' };

describe.each(['erase', 'retry', 'cancel', 'failures'])('%s', (verb) => {
  function setUp() {
    const rig = new ScriptedApi({ absent: true });
    const serve = (served: string) =>
      rig.network.bus('host').subscribe(`troupe.dev.api.${served}.>`, (one) => one.respond(encode('served')));
    const ask = () => rig.clock.until(rig.client.raw.ask(verb, ORDER).catch((error) => error));
    return { clock: rig.clock, serve, ask };
  }

  test('fails within a second if every host is of 0.5.0', async () => {
    const { clock, serve, ask } = setUp();
    serve('get');
    const startedAt = clock.monotonic();
    expect(await ask()).toMatchObject({
      code: 'UNSUPPORTED',
      message: `${verb} needs Troupe 0.6, and every host or replica runs an earlier release: upgrade them first`,
    });
    expect(clock.monotonic() - startedAt).toBeLessThan(1_000);
  });

  test('is unavailable without any host', async () => {
    expect(await setUp().ask()).toMatchObject({ code: 'UNAVAILABLE' });
  });

  test('waits for a host of this release that starts later', async () => {
    const { clock, serve, ask } = setUp();
    void clock.sleep(3_000).then(() => [serve('get'), serve(verb)]);
    expect(await ask()).toMatchObject({ value: 'served' });
  });
});
