# VGG-16 (tideline zoo vgg16) as its authors released it: BGR in 0..255 minus the mean of each channel over ImageNet.
version: 1
input:
  encoding: jpeg
  size: [224, 224]
  resize: crop
  channels: bgr
  mean: [0.407604, 0.457957, 0.485020]  # 103.939, 116.779, 123.68 of 255
  std: [0.00392157, 0.00392157, 0.00392157]  # 1 / 255: values stay in 0..255
  layout: nchw
