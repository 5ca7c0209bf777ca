# Three cameras on one gateway's WiFi. The 9 Mbit/s uplink to the server equals three video streams of 3 Mbit/s.
version: 2
nodes:
  - {name: cam1, tier: device, address: 127.0.0.1:7541}
  - {name: cam2, tier: device, address: 127.0.0.1:7542}
  - {name: cam3, tier: device, address: 127.0.0.1:7543}
  - {name: gateway, tier: edge, address: 127.0.0.1:7551, slowdown: 4}
  - {name: server, tier: cloud, address: 127.0.0.1:7561}
links:
  - {from: cam1, to: gateway, bandwidth: 50Mbit/s, rtt: 2ms}
  - {from: cam2, to: gateway, bandwidth: 50Mbit/s, rtt: 2ms}
  - {from: cam3, to: gateway, bandwidth: 50Mbit/s, rtt: 2ms}
  - {from: gateway, to: server, bandwidth: 9Mbit/s, rtt: 20ms, metered: false}
source: cam1
