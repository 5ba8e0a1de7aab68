// The APIService kind. Its actor checks the extension API server, and gateways proxy to the available ones.

import { SERVED_KINDS } from '../../../schemas/built-in-kinds.ts';
import { type CustomResourceDefinition, definitionKind } from '../../../schemas/custom/definition.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import { apiServiceKind, type APIService as ServiceObject } from '../../../schemas/extension/api-service.ts';
import { endpointsKind } from '../../../schemas/service/endpoints.ts';
import { serviceKind } from '../../../schemas/service/kind.ts';
import { timestamp } from '../../../schemas/time.ts';
import { METRICS_VERSION } from '../../../schemas/usage.ts';
import { callServer, type ExtensionCaller, simulatedBackendReason } from '../../admission/webhooks/call.ts';
import { defineKind, summarize } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { ApiServiceChecked, type Availability, apiServiceMachine } from './api-service-machine.ts';

const CHECK_MS = 30_000;
const RETRY_MS = 5_000;
const TIMEOUT_SECONDS = 5;
const BUILT_IN = new Set([
  ...SERVED_KINDS.map(({ apiVersion }) => apiVersion),
  METRICS_VERSION,
  'authentication.k8s.io/v1',
  'authorization.k8s.io/v1',
]);

const versionsIn = summarize(({ record }: ViewEntry<CustomResourceDefinition>) => {
  const { group, versions } = record.object.spec!;
  return versions.filter(({ served }) => served).map(({ name }) => `${group}/${name}`);
});

export const APIService = defineKind({
  schema: apiServiceKind,
  machine: apiServiceMachine,
  events: ApiServiceChecked,
  watches: [serviceKind, endpointsKind].map((kind) => ({
    kind,
    references: ({ spec }: ServiceObject) => (spec!.service ? [spec!.service] : []),
  })),
  observe({ context, requeueIn }) {
    requeueIn(context.availability?.isAvailable ? CHECK_MS : RETRY_MS);
    return { type: 'apiservice.check' };
  },
  effects: {
    check: async (_params, scope) => ({ type: 'apiservice.checked', ...(await check(scope.object, scope)) }),
  },
  status({ context: { availability } }) {
    if (!availability) return {};
    const { isAvailable, since, reason, message } = availability;
    const status = isAvailable ? 'True' : 'False';
    return {
      conditions: [{ type: 'Available', status, reason, message, lastTransitionTime: timestamp(since) }],
    };
  },
  admission: {
    validate({ object, warn }, host) {
      const known = object.spec!.service && staticAvailability(object, host);
      if (known) warn(`spec.service receives no requests: ${known.message}`);
    },
  },
});

/** The availability of an APIService whose server is never called. Undefined if the server must be checked. */
function staticAvailability({ spec }: ServiceObject, caller: ExtensionCaller): Availability | undefined {
  const apiVersion = `${spec!.group}/${spec!.version}`;
  const custom = [...caller.view.all(definitionKind.plural)].flatMap(versionsIn);
  if (!spec!.service || BUILT_IN.has(apiVersion) || custom.includes(apiVersion)) {
    return { isAvailable: true, reason: 'Local', message: `Troupe serves ${apiVersion} itself` };
  }
  const message = simulatedBackendReason(spec!, caller);
  return message ? { isAvailable: false, reason: 'Simulated', message } : undefined;
}

async function check(object: ServiceObject, caller: ExtensionCaller): Promise<Availability> {
  const known = staticAvailability(object, caller);
  if (known) return known;
  const { group, version, service, caBundle, insecureSkipTLSVerify: skipTlsVerify } = object.spec!;
  const path = `/apis/${group}/${version}`;
  try {
    const { status } = await callServer(
      { service: { ...service!, path }, caBundle },
      { timeoutSeconds: TIMEOUT_SECONDS, skipTlsVerify },
      caller,
    );
    // The check is anonymous, because only gateways hold the proxy's certificate.
    if (![200, 401, 403].includes(status)) throw new Error(`bad status from ${path}: ${status}`);
    return { isAvailable: true, reason: 'Passed', message: 'all checks passed' };
  } catch (error) {
    const { details, message } = error as TroupeError;
    return { isAvailable: false, reason: String(details?.reason ?? 'FailedDiscoveryCheck'), message };
  }
}
