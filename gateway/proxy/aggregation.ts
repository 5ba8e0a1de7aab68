// API aggregation: proxies the group versions of APIServices to their extension API servers, with the user in the
// X-Remote headers, and adds their resources to discovery.

import { fetchText, type HttpTarget } from '../../messaging/system/http.ts';
import { ADMINISTRATORS, type UserInfo } from '../../schemas/access/user.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { byPriority } from '../../schemas/custom/custom-kind.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { APIService } from '../../schemas/extension/api-service.ts';
import type { Resource, Resources } from '../discovery/resources.ts';
import type { Upstream } from './forward.ts';
import { connectToPod, type ProxyWorld, serviceBackend } from './subresource.ts';

type ClientCertificate = NonNullable<HttpTarget['tls']>['client'];

const DISCOVERY_MS = 3_000;
const AGGREGATOR: UserInfo = { username: 'system:kube-aggregator', groups: [ADMINISTRATORS] };

export class Aggregation {
  /** Proves to extension API servers that the X-Remote headers come from a gateway. */
  certificate: ClientCertificate;
  private readonly world: ProxyWorld;
  /** The last result of `withResources`, with its inputs. */
  private merged: { readonly local: Resources; readonly text: string; readonly all: Resources } | undefined;

  constructor(world: ProxyWorld, certificate: ClientCertificate) {
    this.world = world;
    this.certificate = certificate;
  }

  /** Undefined when no APIService delegates the path. Errors: `UNAVAILABLE`. */
  async upstream(path: string, user: UserInfo, signal: AbortSignal): Promise<Upstream | undefined> {
    const [, group, version] =
      /^(?:\/openapi\/v3)?\/apis\/([a-z0-9.-]+)\/([a-z0-9-]+)(?:\/|$)/.exec(path) ?? [];
    const service =
      group && (await this.delegated()).find(({ metadata }) => metadata.name === `${version}.${group}`);
    if (!service) return undefined;
    const { status, message = 'it has not been checked yet' } = conditionOf(service) ?? {};
    if (status !== 'True')
      throw new TroupeError(
        'UNAVAILABLE',
        `the APIService ${service.metadata.name} is unavailable: ${message}`,
      );
    return this.connect(service, path, user, signal);
  }

  /**
   * Adds the resources of extension servers to `local`. Skips a server that does not respond, so that discovery still
   * works. Returns the same map while the resources are the same.
   */
  async withResources(local: Resources): Promise<Resources> {
    const available = (await this.delegated()).filter((service) => conditionOf(service)?.status === 'True');
    const groupPriority = ({ spec }: APIService) =>
      Math.max(
        ...available.map((one) => (one.spec!.group === spec!.group ? one.spec!.groupPriorityMinimum : 0)),
      );
    available.sort(
      (a, b) =>
        groupPriority(b) - groupPriority(a) ||
        b.spec!.versionPriority - a.spec!.versionPriority ||
        byPriority(a.spec!.version, b.spec!.version),
    );
    const results = await Promise.allSettled(available.map((service) => this.discover(service)));
    const found = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    const text = JSON.stringify(found);
    if (this.merged?.local !== local || this.merged.text !== text) {
      const all = new Map([...local, ...found.filter(([groupVersion]) => !local.has(groupVersion))]);
      this.merged = { local, text, all };
    }
    return this.merged.all;
  }

  private async delegated(): Promise<APIService[]> {
    try {
      const items = (await this.world.client.list('apiservices')).items as APIService[];
      return items.filter((service) => service.spec!.service && conditionOf(service)?.reason !== 'Local');
    } catch (error) {
      // Hosts can run without that kind.
      if (hasCode(error, 'UNSUPPORTED')) return [];
      throw error;
    }
  }

  private async discover(service: APIService): Promise<[string, Resource[]]> {
    const groupVersion = `${service.spec!.group}/${service.spec!.version}`;
    const signal = AbortSignal.timeout(DISCOVERY_MS);
    const { target, path, headers } = await this.connect(
      service,
      `/apis/${groupVersion}`,
      AGGREGATOR,
      signal,
    );
    const { text } = await fetchText(target, {
      method: 'GET',
      path,
      headers: { ...headers, accept: 'application/json' },
      signal,
    });
    const resources: Resource[] = JSON.parse(text).resources;
    return [groupVersion, resources.filter(({ name }) => typeof name === 'string')];
  }

  private async connect(
    { spec }: APIService,
    path: string,
    user: UserInfo,
    signal: AbortSignal,
  ): Promise<Upstream> {
    const { service, caBundle, insecureSkipTLSVerify: skipTlsVerify } = spec!;
    const { namespace } = service!;
    const { pod, host, port } = await serviceBackend(
      this.world,
      `${namespace}/${service!.name}`,
      service!.port!,
    );
    const to = pod ? await connectToPod(this.world, `${namespace}/${pod}`, port, signal) : { host, port };
    const name = `${service!.name}.${namespace}.svc`;
    const tls = { name, caBundle, skipTlsVerify, client: this.certificate };
    return { target: { to, tls }, path, headers: { host: name, ...headersOf(user) } };
  }
}

function conditionOf({ status }: APIService) {
  return findCondition(status?.conditions, 'Available');
}

function headersOf({ username, groups, extra = {} }: UserInfo): Upstream['headers'] {
  // Node writes headers as Latin-1, and Go reads them as UTF-8.
  const bytes = (text: string) => Buffer.from(text).toString('latin1');
  const extras = Object.entries(extra).map(([key, values]) => [
    `x-remote-extra-${encodeURIComponent(key)}`,
    values.map(bytes),
  ]);
  return {
    'x-remote-user': bytes(username),
    'x-remote-group': groups.map(bytes),
    ...Object.fromEntries(extras),
  };
}
