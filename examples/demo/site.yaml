# The cluster of `make demo`. `slowdown` is a node's computing time relative to one core of this host.
nodes:
  - {name: gateway, tier: edge, address: "127.0.0.1:7411", workers: 1, slowdown: 12}
  - {name: server, tier: cloud, address: "127.0.0.1:7412", workers: 1}
links:
  - {from: gateway, to: server, bandwidth: 5Mbit/s, rtt: 20ms}
