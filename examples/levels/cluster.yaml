# The cluster for comparing levels of decentralisation: four cameras like this one, two gateways and a server.
version: 2
nodes:
  - {name: camera, tier: device, address: 127.0.0.1:7411, slowdown: 20, power: {compute: 3W, transmit: 1.5W, receive: 1.2W, idle: 0.5W}}
  - {name: gateway, tier: edge, address: 127.0.0.1:7412, slowdown: 4, power: {compute: 10W, transmit: 5W, receive: 5W, idle: 4W}}
  - {name: server, tier: cloud, address: 127.0.0.1:7413, power: {compute: 90W, transmit: 32W, receive: 32W, idle: 30W}}
links:
  - {from: camera, to: gateway, bandwidth: 20Mbit/s, rtt: 4ms}
  - {from: gateway, to: server, bandwidth: 100Mbit/s, rtt: 20ms}
source: camera
