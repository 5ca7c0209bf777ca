version: 2
nodes:
  - {name: gateway, tier: edge, address: 127.0.0.1:7411}
links: []
source: gateway
