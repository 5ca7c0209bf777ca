# `tideline fleet invite` adds machines here; docs/guides/clusters.md describes the keys.
# While the first node has this address, the coordinator starts it, on any free port.
version: 2
nodes:
  - {name: gateway, tier: edge, address: "127.0.0.1:7411"}
