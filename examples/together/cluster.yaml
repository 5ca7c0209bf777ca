# Six cameras, a gateway and a server. `tideline local up examples/together/cluster.yaml` starts them all on this host.
version: 2
nodes:
  - {name: camera-1, tier: device, address: "127.0.0.1:7431"}
  - {name: camera-2, tier: device, address: "127.0.0.1:7432"}
  - {name: camera-3, tier: device, address: "127.0.0.1:7433"}
  - {name: camera-4, tier: device, address: "127.0.0.1:7434"}
  - {name: camera-5, tier: device, address: "127.0.0.1:7435"}
  - {name: camera-6, tier: device, address: "127.0.0.1:7436"}
  - {name: gateway, tier: edge, address: "127.0.0.1:7437"}
  - {name: server, tier: cloud, address: "127.0.0.1:7438"}
links:
  - {from: gateway, to: camera-1, bandwidth: 10Mbit/s, rtt: 4ms}
  - {from: gateway, to: camera-2, bandwidth: 10Mbit/s, rtt: 4ms}
  - {from: gateway, to: camera-3, bandwidth: 10Mbit/s, rtt: 4ms}
  - {from: gateway, to: camera-4, bandwidth: 10Mbit/s, rtt: 4ms}
  - {from: gateway, to: camera-5, bandwidth: 10Mbit/s, rtt: 4ms}
  - {from: gateway, to: camera-6, bandwidth: 10Mbit/s, rtt: 4ms}
  - {from: gateway, to: server, bandwidth: 50Mbit/s, rtt: 20ms}
source: gateway
