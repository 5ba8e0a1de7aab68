// The ways in which the audit reads an actor. Those that must show all acknowledged work resolve to its tokens.
import { pageOf, urlOf } from './callers.ts';
import type { Work } from './plan.ts';
import type { Service } from './service.ts';

const tokensOf = (object: any) => Object.keys(object?.status.state.applied ?? {});

export const READS: Record<string, (service: Service, work: Work) => Promise<string[] | undefined>> = {
  get: async (service, { to }) => tokensOf(await service.actor(to).get()),
  query: (service, { to }) => service.actor(to).ask({ type: 'tokens' }),
  async list(service, { to }) {
    const { items } = await service.coverage
      .watch('resource', service.web.app.resource(service.kindFor(to)))
      .list();
    return tokensOf(items.find(({ metadata }: any) => metadata.name === to));
  },
  async snapshot({ fetch }, work) {
    const response = await fetch(urlOf(work));
    return response.ok ? Object.keys(((await response.json()) as any).context.applied) : undefined;
  },
  async readLog(service, { to }) {
    const { entries } = await service.actor(to).readLog({ last: 1_000 });
    return entries.map(({ value }: any) => value);
  },
  async follow(service, work) {
    const { unsubscribe } = pageOf(service, work).subscribe({ next() {}, error() {} });
    await service.site.clock.sleep(work.delayMs);
    unsubscribe();
    return undefined;
  },
  async diagnose(service, { to }) {
    const { app } = service.web;
    const history = app.history(service.kindFor(to), to);
    await Promise.all([history, service.actor(to).why(), app.failures(), app.health(), app.metrics()]);
    return undefined;
  },
};
