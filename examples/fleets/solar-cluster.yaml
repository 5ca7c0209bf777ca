# A solar-powered gateway with a radio link to a server. The watts are illustrative; measure those of your own board.
version: 2
nodes:
  - {name: gateway, tier: edge, address: 127.0.0.1:7571, slowdown: 4,
     power: {compute: 7W, transmit: 4.5W, receive: 3.5W, idle: 2.5W}}
  - {name: server, tier: cloud, address: 127.0.0.1:7572}
links:
  - {from: gateway, to: server, bandwidth: 10Mbit/s, rtt: 30ms}
source: gateway
