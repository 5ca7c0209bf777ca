# Three gateways with cameras behind them, and a server.
version: 2
nodes:
  - {name: cam1, tier: device, address: 127.0.0.1:7511}
  - {name: gw1, tier: edge, address: 127.0.0.1:7521, slowdown: 6}
  - {name: gw2, tier: edge, address: 127.0.0.1:7522, slowdown: 6}
  - {name: gw3, tier: edge, address: 127.0.0.1:7523, slowdown: 6}
  - {name: server, tier: cloud, address: 127.0.0.1:7531}
links:
  - {from: cam1, to: gw1, bandwidth: 50Mbit/s, rtt: 2ms}
  - {from: gw1, to: server, bandwidth: 30Mbit/s, rtt: 10ms, metered: false}
  - {from: gw2, to: server, bandwidth: 30Mbit/s, rtt: 10ms, metered: false}
  - {from: gw3, to: server, bandwidth: 15Mbit/s, rtt: 10ms, metered: false}
source: cam1
