# ShuffleNet v1 (tideline zoo shufflenet) as its authors released it: BGR in 0..255, and no mean.
version: 1
input:
  encoding: jpeg
  size: [224, 224]
  resize: crop
  channels: bgr
  mean: [0, 0, 0]
  std: [0.00392157, 0.00392157, 0.00392157]  # 1 / 255: values stay in 0..255
  layout: nchw
