apiVersion: lab.troupe.dev/v1
kind: Scenario
metadata: {name: rollout}
spec:
  duration: 3m
  images:
  - {image: nginx, startTime: 30s}
  steps:
  - {type: rollout, object: deployment/shop, image: 'nginx:1.27', at: 10s}
  faults:
  - {type: message-delay, percent: 10, delay: 200ms}
  invariants:
  - {type: service-available, service: shop, maxGap: 5s}
  - {type: converges}
