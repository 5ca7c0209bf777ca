# MobileNet v2 (tideline zoo mobilenet-v2) as its authors released it for TensorFlow: values in -1..1.
version: 1
input:
  encoding: jpeg
  size: [224, 224]
  resize: crop
  channels: rgb
  mean: [0.5, 0.5, 0.5]
  std: [0.5, 0.5, 0.5]
  layout: nchw
