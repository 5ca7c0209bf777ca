# `tideline fleet invite` adds machines here; docs/formats/cluster.md describes the keys.
# While the first node has this address, the coordinator starts it, on any free port.
version: 2
nodes:
  - {name: gateway, tier: edge, address: "127.0.0.1:7411"}
  - {name: "server", tier: cloud, address: "127.77.0.73:27431"}
links:
  - {from: "gateway", to: "server", bandwidth: 429Mbit/s, bandwidth_back: 711Mbit/s, rtt: 0.5ms}
