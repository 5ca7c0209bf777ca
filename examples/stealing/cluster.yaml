# Three slow cameras around a gateway. A stolen tile goes up its source's link and down its thief's.
version: 2
nodes:
  - {name: cam1, tier: device, address: 127.0.0.1:7451, slowdown: 20}
  - {name: cam2, tier: device, address: 127.0.0.1:7452, slowdown: 20}
  - {name: cam3, tier: device, address: 127.0.0.1:7453, slowdown: 20}
  - {name: gateway, tier: edge, address: 127.0.0.1:7454}
links:
  - {from: cam1, to: gateway, bandwidth: 300Mbit/s, rtt: 1ms}
  - {from: cam2, to: gateway, bandwidth: 300Mbit/s, rtt: 1ms}
  - {from: cam3, to: gateway, bandwidth: 300Mbit/s, rtt: 1ms}
  - {from: gateway, to: cam1, bandwidth: 300Mbit/s, rtt: 1ms}
  - {from: gateway, to: cam2, bandwidth: 300Mbit/s, rtt: 1ms}
  - {from: gateway, to: cam3, bandwidth: 300Mbit/s, rtt: 1ms}
source: cam1
