# The three parties of `tideline run --private` (docs/guides/privacy.md).
version: 2
nodes:
  - {name: device, tier: device, address: "127.0.0.1:7411"}
  - {name: server, tier: cloud, address: "127.0.0.1:7412"}
  - {name: dealer, tier: cloud, address: "127.0.0.1:7413"}
links:
  - {from: device, to: server, bandwidth: 100Mbit/s, rtt: 4ms}
  - {from: device, to: dealer, bandwidth: 100Mbit/s, rtt: 4ms}
  - {from: server, to: dealer, bandwidth: 100Mbit/s, rtt: 4ms}
