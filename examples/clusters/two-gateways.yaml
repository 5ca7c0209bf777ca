# A camera that reaches a server through either of two gateways or over a slow direct link. The planner chooses the route.
version: 2
nodes:
  - {name: camera, tier: device, address: 127.0.0.1:7411, threads: 1, slowdown: 8}
  - {name: gateway, tier: edge, address: 127.0.0.1:7412, threads: 1, slowdown: 4}
  - {name: cellular, tier: edge, address: 127.0.0.1:7413, threads: 1, slowdown: 3}
  - {name: server, tier: cloud, address: 127.0.0.1:7414, threads: 1}
links:
  - {from: camera, to: gateway, bandwidth: 50Mbit/s, rtt: 2ms}
  - {from: camera, to: cellular, bandwidth: 20Mbit/s, rtt: 6ms}
  - {from: camera, to: server, bandwidth: 2Mbit/s, rtt: 60ms}
  - {from: gateway, to: server, bandwidth: 10Mbit/s, rtt: 30ms}
  - {from: cellular, to: server, bandwidth: 100Mbit/s, rtt: 25ms}
source: camera
