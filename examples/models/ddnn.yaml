# How a picture becomes what one camera of `tideline zoo ddnn` reads, and how sure an exit must be to answer (docs/guides/multi-view.md).
version: 1
input:
  size: [16, 16]
  channels: grey
  mean: [0.286]
  std: [0.353]
gates:
  - {exit: local, entropy: 0.2}
  - {exit: edge, entropy: 0.2}
