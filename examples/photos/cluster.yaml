# A slow camera, a small gateway beside it, and a server behind a narrow uplink.
version: 2
nodes:
  - {name: camera, tier: device, address: 127.0.0.1:7580, slowdown: 100}
  - {name: gateway, tier: edge, address: 127.0.0.1:7581, slowdown: 20}
  - {name: server, tier: cloud, address: 127.0.0.1:7582}
links:
  - {from: camera, to: gateway, bandwidth: 50Mbit/s, rtt: 2ms, metered: false}
  - {from: gateway, to: server, bandwidth: 250kbit/s, rtt: 20ms}
source: camera
