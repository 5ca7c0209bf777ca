# One machine with two processors: a node for each, joined by loopback (docs/guides/clusters.md).
# `openvino` alone is the CPU, so that this runs anywhere; write openvino:GPU, openvino:NPU, webgpu or cuda for a real one.
version: 2
source: cpu
nodes:
  - {name: cpu, tier: device, address: "127.0.0.1:7411"}
  - {name: accelerator, tier: edge, address: "127.0.0.1:7412", device: openvino}
links:
  - {from: cpu, to: accelerator, bandwidth: 10Gbit/s, rtt: 0.1ms}
