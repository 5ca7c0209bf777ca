# The paper's structure: a gateway runs the first layers, and a server behind its uplink runs the others.
version: 2
nodes:
  - {name: gateway, tier: edge, address: 127.0.0.1:7581}
  - {name: server, tier: cloud, address: 127.0.0.1:7582}
links:
  - {from: gateway, to: server, bandwidth: 100Mbit/s, rtt: 20ms}
source: gateway
