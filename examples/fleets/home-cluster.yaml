# A small gateway near the cameras and a faster server. Enter your own addresses, then check both nodes and measure the link:
#   tideline status home-cluster.yaml --links
version: 2
nodes:
  - {name: gateway, tier: edge, address: 127.0.0.1:7411}
  - {name: server, tier: cloud, address: 127.0.0.1:7412}
links:
  - {from: gateway, to: server, bandwidth: 100Mbit/s, rtt: 2ms}
source: gateway
