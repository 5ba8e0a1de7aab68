// The families of Troupe's subjects, for the reference documentation and for error messages. subjects.ts builds them.
export const SUBJECTS = {
  api: {
    form: 'troupe.<cluster>.api.<verb>.<plural>.<namespace>.<name>',
    about: 'The public API, a NATS micro service: JSON in, the object or a v1 Status out.',
  },
  actor: {
    form: 'troupe.<cluster>.actor.<verb>.<plural>.<namespace>.<id>',
    about:
      "The same API for an actor of a user's kind, by its plain ID, which may contain dots. " +
      'Without an ID, `watch` covers the namespace, for any kind.',
  },
  user: {
    form: 'troupe.<cluster>.user.<credential>.api.<verb>.<plural>.<namespace>.<name>',
    about:
      'The public API for a limited credential. A host authorizes each request with RBAC and forwards it. ' +
      'With `svc.…` in place of `api.…`, the request goes to a Service.',
  },
  hosting: {
    form: 'troupe.<cluster>.hosting.<credential>.<operation>',
    about: 'From a service that hosts kinds to any host. The credential of an administrator is `_`.',
  },
  mail: {
    form: 'troupe.<cluster>.mail.<shard>.<plural>.<namespace>.<name>',
    about:
      "An actor's mailbox, served by the host that holds the shard. Without a cluster, any replica forwards it to " +
      '`mail.<address>.<plural>.<namespace>.<name>.<shard>`, which senders that know the owner use directly.',
  },
  node: {
    form: 'troupe.<cluster>.node.<node>.<verb>',
    about: "A node agent's mailbox.",
  },
  from: {
    form: 'troupe.<cluster>.from.<node>.<family>.…',
    about:
      'Messages from a node: its `api`, `mail`, `fact` and `cluster` subjects, behind this prefix. A ' +
      'node may publish only under its own name, so the subject authenticates the sender.',
  },
  tunnel: {
    form: 'troupe.<cluster>.from.<node>.tunnel',
    about: "Opens a stream that carries one pod's TLS connection to a gateway of the Kubernetes API.",
  },
  credential: {
    form: 'troupe.<cluster>.from.<node>.credential, and troupe.<cluster>.node.<node>.credential.<uid>',
    about:
      "A node requests a pod's NATS credential from a signing host, which notifies it when that is outdated.",
  },
  drain: {
    form: 'troupe.<cluster>.from.<node>.drain.<uid>, then troupe.<cluster>.from.<other>.drained.<node>.<uid>',
    about:
      'Before terminating a pod, its node repeats this request until every other node ' +
      'confirms that it routes no new connections to the pod.',
  },
  fact: {
    form: 'troupe.<cluster>.fact.<plural>.<namespace>.<name>.<fact>',
    about: 'Announced after a commit: one CloudEvents JSON message.',
  },
  stored: {
    form: 'troupe.<cluster>.stored.<plural>.<namespace>.<name>.<fact>',
    about: 'With `--fact-retention`: committed facts, in the stream `troupe_<cluster>_facts`.',
  },
  images: {
    form: 'troupe.<cluster>.images.<id>.<part>',
    about: 'The images and layers of `troupe image import`, in the stream `troupe_<cluster>_images`.',
  },
  audit: {
    form: 'troupe.<cluster>.audit',
    about: 'With `--audit-nats`: the audit log, one `audit.k8s.io/v1` Event per message.',
  },
  beat: {
    form: 'troupe.<cluster>.beat.<node>',
    about:
      'Heartbeats of nodes; those of hosts go to `troupe.<cluster>.beat.host.<host>`. ' +
      'Below `beat.kind.<plural>.live`, replicas exchange progress, followers, erasures and the requests of pages.',
  },
  dead: {
    form: 'troupe.<cluster>.dead.<plural>.<namespace>.<name>',
    about: 'Dead letters, with the reason.',
  },
  inspect: {
    form: 'troupe.<cluster>.inspect.<plural>.<namespace>.<name>',
    about:
      "Between hosts, for the `inspect` verb. Every host starts to record messages, and the actor's owner replies.",
  },
  held: {
    form: 'troupe.<cluster>.held.<plural>.<namespace>.<name>',
    about:
      "Between hosts: one empty message for each request that waits for a pod of this autoscaler's micro service.",
  },
  pages: {
    form: 'troupe.<cluster>.pages.<list>',
    about:
      'Between replicas of `serve`: a request for a later page, to the replica that served the first one.',
  },
  metrics: {
    form: 'troupe.<cluster>.metrics.host.<host>, and troupe.<cluster>.node.<node>.metrics',
    about:
      'Replies with Prometheus metrics. On `troupe.<cluster>.metrics.hosts` every host replies with its name.',
  },
  projection: {
    form: 'troupe.<cluster>.projection.<plural>.<name>',
    about: 'The replica that runs a projection replies with its position.',
  },
  join: {
    form: 'troupe.<cluster>.join.<token>',
    about: 'Requests a credential; the only subject a join token may publish to. Served by signing hosts.',
  },
  trust: {
    form: 'troupe.<cluster>.trust.<verb>',
    about:
      'For administrators: `token`, `user` and `application.sign` sign a credential, `revoke` revokes one. ' +
      'Served by signing hosts.',
  },
  keys: {
    form: 'troupe.<cluster>.keys.<host>.<verb>, and troupe.<cluster>.node.<node>.keys.renew',
    about:
      "Used by `troupe keys` to rotate the hosts' keys, and to make joined machines renew their credentials.",
  },
  storage: {
    form: 'troupe.<cluster>.storage.<name>.<verb>',
    about:
      'Requests to a NATS micro service that provisions volumes for StorageClasses whose provisioner is ' +
      '`nats.troupe.dev/<name>`. The messages are the same as for nodes.',
  },
  service: {
    form: 'troupe.<cluster>.svc.<namespace>.<name>.…',
    about:
      'A Service annotated with `troupe.dev/nats: http`, exposed as a NATS micro service with one ' +
      'instance per ready pod. Tokens after the name form the path: `…web.api.items` is `/api/items`.',
  },
  stream: {
    form: 'troupe.<cluster>.from.<node>.stream.<token> and troupe.<cluster>.node.<node>.in.<token>',
    about:
      "The two directions of a stream between a node and Troupe's own processes. " +
      "A host relays them to any other client's inbox.",
  },
} as const;
