version: 2
source: gateway
nodes:
  - {name: gateway, tier: edge, address: "127.0.0.1:7411"}
  - {name: server, tier: cloud, address: "127.0.0.1:7412"}
links:
  - {from: gateway, to: server, bandwidth: 8Mbit/s, rtt: 50ms, monthly: 5GB, billing_day: 15}
