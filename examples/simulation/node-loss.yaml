apiVersion: lab.troupe.dev/v1
kind: Scenario
metadata: {name: node-loss}
spec:
  cluster: {nodes: 3, hosts: 2}
  duration: 10m
  faults:
  - {type: node-kill, count: 1, duration: 7m}
  - {type: message-loss, percent: 2}
  invariants:
  - {type: service-available, service: shop, maxGap: 60s}
