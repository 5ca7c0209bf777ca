# SqueezeNet v1.0 (tideline zoo squeezenet) as its authors released it: BGR in 0..255 minus 104, 117, 123.
version: 1
input:
  encoding: jpeg
  size: [224, 224]
  resize: crop
  channels: bgr
  mean: [0.407843, 0.458824, 0.482353]  # 104, 117, 123 of 255
  std: [0.00392157, 0.00392157, 0.00392157]  # 1 / 255: values stay in 0..255
  layout: nchw
