# A device, a gateway and a server, to emulate on one machine.
version: 2
source: device
nodes:
  - {name: device, tier: device, address: "127.0.0.1:7411", threads: 1}
  - {name: gateway, tier: edge, address: "127.0.0.1:7412", threads: 1}
  - {name: server, tier: cloud, address: "127.0.0.1:7413", threads: 1}
links:
  - {from: device, to: gateway, bandwidth: 100Mbit/s, rtt: 4ms}
  - {from: gateway, to: server, bandwidth: 100Mbit/s, rtt: 4ms}
