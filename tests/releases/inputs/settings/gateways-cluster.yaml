version: 2
nodes:
  - {name: east, tier: edge, address: "127.0.0.1:7411"}
  - {name: west, tier: edge, address: "127.0.0.1:7412"}
  - {name: server, tier: cloud, address: "127.0.0.1:7413"}
links:
  - {from: east, to: server, bandwidth: 100Mbit/s, rtt: 2ms}
  - {from: west, to: server, bandwidth: 8Mbit/s, rtt: 50ms, metered: true}
