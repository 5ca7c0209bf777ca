# The cluster that the traces in this folder fit: a camera and a gateway on a site, and a server behind
# the site's uplink. `slowdown` is each node's computing time relative to one core of this host.
nodes:
  - {name: camera, tier: device, address: "127.0.0.1:7411", threads: 1, slowdown: 40}
  - {name: gateway, tier: edge, address: "127.0.0.1:7412", threads: 1, slowdown: 12}
  - {name: server, tier: cloud, address: "127.0.0.1:7413", threads: 1, slowdown: 2}
links:
  - {from: camera, to: gateway, bandwidth: 20Mbit/s, rtt: 4ms}
  - {from: gateway, to: server, bandwidth: 100Mbit/s, rtt: 20ms}
