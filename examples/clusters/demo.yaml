# A camera, a gateway and a server, to emulate on one machine with `tideline local run`.
# The camera computes eight times and the gateway three times slower than this host.
nodes:
  - {name: camera, tier: device, address: "127.0.0.1:7411", threads: 1, slowdown: 8}
  - {name: gateway, tier: edge, address: "127.0.0.1:7412", threads: 1, slowdown: 3}
  - {name: server, tier: cloud, address: "127.0.0.1:7413", threads: 1}
links:
  - {from: camera, to: gateway, bandwidth: 20Mbit/s, rtt: 4ms}
  - {from: gateway, to: server, bandwidth: 100Mbit/s, rtt: 20ms}
