# Per-camera preprocessing and exit thresholds for `tideline zoo ddnn` (docs/guides/parallel.md).
version: 1
input:
  size: [16, 16]
  channels: grey
  mean: [0.286]
  std: [0.353]
gates:
  - {exit: local, entropy: 0.2}
  - {exit: edge, entropy: 0.2}
