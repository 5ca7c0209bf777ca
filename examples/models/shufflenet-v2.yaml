# ShuffleNet v2 (tideline zoo shufflenet-v2) as torchvision releases it.
version: 1
input:
  encoding: jpeg
  size: [224, 224]
  resize: crop
  channels: rgb
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
  layout: nchw
